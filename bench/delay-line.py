"""Usage: unshare -n python3 delay-line.py ADDRESS MILLISECONDS

Delays every packet to ADDRESS within a new network namespace, and exits when its input closes. It uses
a TUN device, because many kernels lack netem. It prints a line when it is ready.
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
IFF_TUN_NO_PI = 0x1001

address, delay = sys.argv[1], float(sys.argv[2]) / 1000
if os.readlink("/proc/self/ns/net") == os.readlink(f"/proc/{os.getppid()}/ns/net"):
    sys.exit("run this program in its own network namespace")
tun = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH", b"delay", IFF_TUN_NO_PI))
# A packet is delivered locally only after it has come back from the device.
commands = f"""link set lo up
link set delay up mtu 9000 txqueuelen 10000
addr add {address}/32 dev delay
route add {address} dev delay table 100
rule add pref 10 iif delay lookup local
rule add pref 20 lookup 100
rule add pref 30 lookup local
rule del pref 0
"""
subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
with open("/proc/sys/net/ipv4/conf/delay/accept_local", "w") as setting:
    setting.write("1")
print("ready", flush=True)

queue = collections.deque()
while True:
    wait = max(0, queue[0][0] - time.monotonic()) if queue else None
    readable = select.select([tun, sys.stdin], [], [], wait)[0]
    if sys.stdin in readable:
        break
    if tun in readable:
        queue.append((time.monotonic() + delay, os.read(tun, 65536)))
    while queue and queue[0][0] <= time.monotonic():
        os.write(tun, queue.popleft()[1])
