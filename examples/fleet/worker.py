"""Usage: bzzz --token-file fleet.login agent --api -- python3 worker.py NAME"""
import json
import os
import sys
import time
from contextlib import suppress
from threading import Thread
from urllib.error import HTTPError
from urllib.request import Request, urlopen

URL, TOKEN, WORKER = os.environ["BZZZ_API_URL"], os.environ["BZZZ_API_TOKEN"], sys.argv[1]
HEADERS = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
config = {"workMs": 0}


def call(route, **body):
    data = json.dumps(body).encode() if body else None
    return urlopen(Request(f"{URL}/v1/{route}", data, HEADERS))


def watch(path):
    lines = call(f"records/watch?address={path}&from=0.0&values=true")
    return (json.loads(line[5:]) for line in lines if line.startswith(b"data:"))


def announce(address):
    while True:
        with suppress(HTTPError):  # The agent logs every error.
            call("records/put", address=address, bytes="Python", encoding="utf8", ttlMs=10_000)
        time.sleep(3)


def follow_config():
    for event in watch("fleet/config"):
        with suppress(ValueError, TypeError):  # Keep the last valid configuration.
            config.update(json.loads(bytes.fromhex(event.get("bytes", "")) or "{}"))


def run(job):
    page = json.load(call(f"records/discover?address=fleet/jobs/{job}&values=true"))["response"]
    if len(files := page["data"]["found"]) != 1 or not files[0]["address"].endswith("/input"):
        return
    claim = {"address": f"fleet/jobs/{job}/claim", "owner": os.urandom(16).hex()}
    token = json.load(call("locks/acquire", **claim, ttlMs=10_000))["token"]
    time.sleep(config["workMs"] / 1000)
    output = bytes.fromhex(files[0]["bytes"]).decode().upper()
    message = json.dumps({"job": job, "worker": WORKER, "output": output})
    signed = json.load(call("sign", key="fleet-results", message=message, encoding="utf8"))
    result = json.dumps({"message": message, "signature": signed["signature"]})
    address = f"fleet/jobs/{job}/result"
    done = call("records/put", address=address, bytes=result, encoding="utf8", ifVersion=0)
    print(job, json.load(done)["response"]["data"]["address"], flush=True)
    call("locks/release", **claim, token=token)


Thread(target=announce, args=[f"fleet/workers/{WORKER}"], daemon=True).start()
Thread(target=follow_config, daemon=True).start()
for event in watch("fleet/jobs"):
    if event["kind"] == "rm" or event["address"].endswith("/input"):
        with suppress(HTTPError):
            run(event["address"].split("/")[-2])
