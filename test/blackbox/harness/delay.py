"""Usage: python3 delay.py BRIDGE PORT MILLISECONDS

Delays the frames between a bridge and one of its ports in both directions, until its input closes. It
relays them between two TAP devices, because many kernels lack netem. It prints a line when it is ready.
"""
import collections
import fcntl
import os
import select
import struct
import subprocess
import sys
import time

TUNSETIFF = 0x400454CA
IFF_TAP_NO_PI = 0x1002

bridge, port, delay = sys.argv[1], sys.argv[2], float(sys.argv[3]) / 1000


def ip(*commands):
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


def tap(name):
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TAP_NO_PI))
    return device


near, far = tap(f"{port}-near"), tap(f"{port}-far")
ip(
    f"link add {port}-side up type bridge mcast_snooping 0",
    f"link set {port}-near master {port}-side up",
    f"link set {port}-far master {bridge} up",
    f"link set {port} master {port}-side",
)
print("ready", flush=True)

queue = collections.deque()
while True:
    wait = max(0, queue[0][0] - time.monotonic()) if queue else None
    readable = select.select([near, far, sys.stdin], [], [], wait)[0]
    if sys.stdin in readable:
        break
    for device in readable:
        queue.append((time.monotonic() + delay, far if device == near else near, os.read(device, 65536)))
    while queue and queue[0][0] <= time.monotonic():
        os.write(*queue.popleft()[1:])
ip(f"link set {port} master {bridge}", f"link del {port}-side")
