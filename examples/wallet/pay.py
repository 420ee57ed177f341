"""Usage: bzzz --token-file shop.login agent --api -- python3 pay.py CUSTOMER UNSIGNED_HEX"""
import json
import os
import sys
import time
from urllib.error import HTTPError
from urllib.request import Request, urlopen

URL, TOKEN = os.environ["BZZZ_API_URL"], os.environ["BZZZ_API_TOKEN"]
HEADERS = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}


def post(route, **body):
    """Sends an idempotent request, and repeats it while hosts are unavailable."""
    deadline = time.monotonic() + 600
    while True:
        try:
            with urlopen(Request(URL + route, json.dumps(body).encode(), HEADERS)) as response:
                return json.load(response)
        except HTTPError as failure:
            reason = "{code}: {message}".format(**json.load(failure)["error"])
            if failure.code not in (502, 503, 504) or time.monotonic() > deadline:
                sys.exit(reason)
            print("Retrying after", reason, file=sys.stderr)
            time.sleep(5)


customer, unsigned = sys.argv[1:]
key = post("/v1/keys", name=f"customer-{customer}", suite="ecdsa-secp256k1")
result = post("/v1/sign", key=key["name"], message=unsigned.removeprefix("0x"), hash="keccak256")
print(json.dumps({"customer": customer, "unsigned": unsigned, "address": result["address"]}))
