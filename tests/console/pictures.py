"""Simulates a week of a household, and takes pictures of the console. scripts/console-pictures runs it."""

import glob
import http.server
import json
import os
import random
import socket
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack
from pathlib import Path

from browser import chromium, inspect, new_context, press

BINARY, *FOLDER = sys.argv[1:]
PASSWORD = "a password for pictures"
CONSOLE = "http://127.0.0.1:8080/"
COREFILE = """.:530{number} {{
    health :808{number}
    custom-records
    docker-cluster {{
        docker_socket off
        host_ip 192.168.1.{host}
        fallthrough
        cluster_enabled true
        cluster_bind_addr 127.0.0.1
        cluster_port 794{number}
        cluster_seeds 127.0.0.1:7940
        node_name {name}
    }}
    blocklist {{
        services services.json
    }}
    querylog
    cache
    forward . 192.168.1.1
}}
"""
SITES = "video.example.com api.chat.example.org www.example.com cdn.music.example.net school.example.org push.example.com".split()
SITES += "news.example.org games.example.net photos.home.arpa nas.home.arpa weather.example.com".split()
ADS = "ads.example.net telemetry.tv.example.com metrics.example.org pixel.shop.example.com beacon.example.net".split()
ADS += ["eu-west-1.events.analytics.example.com", "banners.example.org", "crash.games.example.net"]
SERVICES = ["YouTube", "TikTok", "Roblox", "Minecraft"]
DEVICES = ["television", "laptop", "kids-tablet", "phone", "game-console", "speaker", None, None]
# The relative number of queries in each hour of the day.
DAY = [3, 2, 2, 2, 2, 3, 6, 12, 10, 7, 6, 7, 9, 8, 9, 12, 15, 17, 20, 23, 21, 15, 9, 5]
PAGES = ["", "containers", "clients", "block", "lists", "group?name=default", "queries?limit=15", "records", "cluster", "upstreams", "backup", "tokens", "api", "a/b"]
FULL_PAGES = PAGES[:-3] + ["?period=10m", "?period=7d", "?period=90d", "client?client=television", "client?client=192.168.1.26"]
FULL_PAGES += ["group?name=kids", "list?name=ads", "explain?name=ads.example.net&client=television"]


def answer_as_upstream():
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("192.168.1.1", 53))
    while True:
        query, sender = server.recvfrom(1500)
        question = query[12 : query.index(0, 12) + 5]
        ttl = 255 * (len(question) % 3 > 0)
        answer = b"\xc0\x0c\0\1\0\1\0\0\0%c\0\4\xc6\x33\x64\7" % ttl if question.endswith(b"\0\1\0\1") else b""
        server.sendto(query[:2] + b"\x81\x80\0\1\0%c\0\0\0\0" % bool(answer) + question + answer, sender)


def set_clock(hours_ago):
    Path("clock.new").write_text(f"-{hours_ago * 3600}\n")
    os.replace("clock.new", "clock")


def start(stack, number, name):
    Path(name).write_text(COREFILE.format(number=number, name=name, host=10 + number))
    environment = {
        "STATE_DIRECTORY": os.path.abspath(f"state{number}"),
        "COREDNS_VERSION_PORT": f"809{number}",
        "CLUSTER_SECRET": "0123456789abcdef",
        "LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
        "FAKETIME_TIMESTAMP_FILE": os.path.abspath("clock"),
        "FAKETIME_NO_CACHE": "1",
        "DONT_FAKE_MONOTONIC": "1",
    }
    server = stack.enter_context(subprocess.Popen([BINARY, "-conf", name], env=environment, stdout=subprocess.DEVNULL))
    stack.callback(server.terminate)
    while subprocess.run([BINARY, "members", "--at", f"portolan/530{number}"], capture_output=True).returncode:
        if server.poll() is not None:
            sys.exit(f"{name} did not start")
        time.sleep(0.2)


def command(line, **options):
    subprocess.run([BINARY, *line.split(), "--at", "portolan/5300"], check=True, capture_output=True, **options)


def set_up_household():
    filler = [f"ad{number}.example.net" for number in range(48_000)]
    Path("ads").write_text("".join(f"||{name}^\n" for name in ADS + filler) + "example.org##.banner\n")
    Path("adult").write_text("\n".join(filler[:7_300]))
    command("group set kids --safe-search on --offline sun-thu21:00-07:00 --time-zone Europe/Berlin")
    command("block list add http://127.0.0.1:8000/ads --name ads")
    command("block list add http://127.0.0.1:8000/adult --name adult --group kids")
    command("block allow school.example.org --group kids --comment Homework")
    command("block deny service:youtube --group kids --during mon-fri13:00-18:00")
    command("block deny updates.tv.example.com --client television")
    for number, name in enumerate(filter(None, DEVICES)):
        command(f"client set {name} 192.168.1.{20 + number}")
    for number, name in enumerate(["nas", "photos", "printer"]):
        command(f"record set {name}.home.arpa A 192.168.1.{10 + number}")


def send_a_week():
    generator = random.Random(1)

    def pick(values):
        return generator.choices(values, [1 / (rank + 2) for rank in range(len(values))])[0]

    clients = [socket.socket(type=socket.SOCK_DGRAM) for _ in DEVICES]
    for number, client in enumerate(clients):
        client.bind((f"192.168.1.{20 + number}", 0))
        client.settimeout(30)
    for hours_ago in reversed(range(168)):
        set_clock(hours_ago)
        for _ in range(int(DAY[(time.gmtime().tm_hour + 1 - hours_ago) % 24] * generator.uniform(30, 45))):
            name, client = pick(ADS if generator.random() < 0.17 else SITES), pick(clients)
            labels = b"".join(bytes([len(label)]) + label for label in name.encode().split(b"."))
            client.sendto(b"\0\7\1\0\0\1\0\0\0\0\0\0" + labels + b"\0\0\1\0\1", ("127.0.0.1", pick([5300, 5301])))
            client.recv(1500)


def save_pages(page, state, paths):
    for path in paths if FOLDER else []:
        page.goto(CONSOLE + path)
        for fault in inspect(page, f"{state} {path.strip('?') or 'overview'}"):
            print(fault, file=sys.stderr)


def main(stack):
    picture = Path("docs/reference/console.png").absolute()
    os.environ["PICTURES"] = os.path.abspath(FOLDER[0]) if FOLDER else ""
    os.chdir(stack.enter_context(tempfile.TemporaryDirectory()))
    lists = http.server.HTTPServer(("127.0.0.1", 8000), http.server.SimpleHTTPRequestHandler)
    for serve in [answer_as_upstream, lists.serve_forever]:
        threading.Thread(target=serve, daemon=True).start()
    services = [{"id": name.lower(), "name": name, "rules": [f"||{name.lower()}.example^"]} for name in SERVICES]
    Path("services.json").write_text(json.dumps({"blocked_services": services}))
    browser = stack.enter_context(chromium())
    set_clock(168)
    start(stack, 0, "nas")
    start(stack, 1, "attic")
    command("password", input=PASSWORD.encode())
    page = new_context(browser, timezone_id="Europe/Berlin").new_page()
    save_pages(page, "anonymous", ["", "login"])
    page.goto(CONSOLE + "login")
    page.get_by_label("Password").fill(PASSWORD)
    press(page, "Log in")
    save_pages(page, "empty", PAGES)
    set_up_household()
    send_a_week()
    for line in ["client set kids-tablet --group kids", "client set game-console --group kids", "block refresh"]:
        command(line)
    command("client offline game-console 2h")
    page.emulate_media(color_scheme="light")
    page.set_viewport_size({"width": 1184, "height": 1150})
    page.goto(CONSOLE)
    # The servers have noticed that their week passed in a minute.
    page.get_by_text("Blocking is on.").wait_for(timeout=90_000)
    page.locator("#infos details", has_text="The clock of this host").evaluate_all("notices => notices.forEach(notice => notice.remove())")
    page.screenshot(path=picture)
    command("block pause 30m --client laptop")
    save_pages(page, "full", FULL_PAGES)


with ExitStack() as cleanup:
    main(cleanup)
