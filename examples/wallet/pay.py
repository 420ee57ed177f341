"""Usage: bzzz --token-file shop.login agent --api -- python3 pay.py CUSTOMER UNSIGNED_HEX"""
import json
import os
import sys
from urllib.error import HTTPError
from urllib.request import Request, urlopen

URL, TOKEN = os.environ["BZZZ_API_URL"], os.environ["BZZZ_API_TOKEN"]
HEADERS = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}

customer, unsigned = sys.argv[1:]
with open("keys.json") as file:
    key = json.load(file)["ethereum"]["keyId"]
body = {"key": key, "path": f"m/0/{customer}", "hash": "keccak256", "message": unsigned.removeprefix("0x")}
try:
    with urlopen(Request(f"{URL}/v1/sign", json.dumps(body).encode(), HEADERS)) as response:
        print(json.load(response)["signature"])
except HTTPError as failure:
    sys.exit("{code}: {message}".format(**json.load(failure)["error"]))
