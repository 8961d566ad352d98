"""Mocks of Cloudflare, Gandi and a webhook of external-dns, each with the zone example.org.

    providers.py ADDRESS

The first segment of a path is an account, named after its provider: /gandi, /gandi-2. Each has
a zone of its own. A webhook's account may name a router too: /webhook-unifi, /webhook-unifi-2.
GET /ACCOUNT/control?WORD+WORD... is for tests; see Account.control.
"""

import json
import random
import sys
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler
from ipaddress import ip_address, ip_network
from socketserver import ThreadingTCPServer
from urllib.parse import parse_qsl, unquote, urlsplit

ZONE = "example.org"
ZONE_ID = "0123456789abcdef0123456789abcdef"
TOKEN = "token-that-may-write"
READER = "token-that-may-read"
WEBHOOK = "application/external.dns.webhook+json;version=1"
DATE = "2026-01-01T00:00:00Z"


class Refusal(Exception):
    """A status, Cloudflare's code, and a message."""


class Account:
    """A zone, with a record for each value, and what all providers do alike."""

    def __init__(self):
        self.records, self.requests, self.damage = [], [], []
        self.options, self.guarded, self.watched = {}, {}, []
        self.random = random.Random(1)
        self.is_lying = False

    def control(self, verb, *words):
        """Does what a test asks for, and gives lines of text."""
        match verb, words:
            case "add", (name, kind, value):
                self.add(name, kind, value, 300)
            case "edit", (name, field, *value):
                for it in self.find(name):
                    it[field] = json.loads(" ".join(value))
            case "field", (name, field):
                return [json.dumps(it.get(field), sort_keys=True) for it in self.find(name)]
            case "watch", names:
                self.watched = [name for name in names if self.find(name)]
            case "set", (option, *value):
                self.options[option] = " ".join(value)
            case "guard", names:
                self.guarded |= {name: self.find(name) for name in names}
            case "zone", ():
                return sorted(map(shown, self.records))
            case "requests" | "damage", ():
                return getattr(self, verb)
            case _:
                raise ValueError(verb)
        return []

    def find(self, name, kind=None):
        return [it for it in self.records if it["name"] == name and kind in (None, it["type"])]

    def add(self, name, kind, value, ttl, **more):
        if name.startswith("refused.") or value.startswith("refused."):
            raise Refusal(400, 1004, "this name is not allowed")
        if value.startswith("broken."):
            raise Refusal(500, 1000, "out of order")
        for other in self.find(name):
            if (other["type"], other["content"]) == (kind, value):
                raise Refusal(409, 81058, "the record exists")
            if "CNAME" in (kind, other["type"]) and not self.fit(name, kind, other["type"]):
                raise Refusal(409, 81053, "an alias cannot stand beside other records")
        if len(self.records) >= int(self.options.get("quota", 1 << 20)):
            raise Refusal(400, 81045, "the quota of records is used up")
        record = dict(id=uuid.uuid4().hex, name=name, type=kind, content=value, ttl=ttl)
        self.records.append(record | dict(proxied=False, comment=None) | more)
        return self.records[-1]

    def fit(self, name, *kinds):
        """Whether two types can share a name although one is an alias."""
        return name == ZONE

    def remove(self, records):
        self.records = [it for it in self.records if it not in records]

    def rrsets(self):
        sets = {}
        for it in self.records:
            sets.setdefault((it["name"], it["type"]), (it["ttl"], []))[1].append(it["content"])
        return [(*key, *rest) for key, rest in sets.items()]

    def page(self, items, query):
        """A page, its size, and the number of all items."""
        total = len(items)
        if self.is_lying:
            items = self.random.sample(items, self.random.randint(0, total))
            total = self.random.choice([total, len(items)])
        size = min(int(query.get("per_page", 1 << 20)), int(self.options.get("page", 1 << 20)))
        start = (int(query.get("page", 1)) - 1) * size
        return items[start : start + size], size, total

    def authorize(self, method, headers):
        token = headers.get("Authorization", "").removeprefix("Bearer ")
        if "revoked" in self.options:
            raise Refusal(403, 9109, "Invalid access token")
        if token not in (TOKEN, READER):
            raise Refusal(401, 10000, f"unknown token {token}")
        if token == READER and method != "GET":
            raise Refusal(403, 10000, "not allowed")

    def serve(self, method, path, query, headers, body):
        """Status, body and header fields; or "hang" or "lose" for no answer."""
        self.requests.append(f"{method} /{'/'.join(path)}")
        fault = self.options.get("fault") if self.random.random() < 0.4 else None
        # The same lie twice in a row is a change of the zone, for all that a client can know.
        self.is_lying = fault == "lie" and not self.is_lying
        if fault == "hang":
            return fault
        if wait := self.options.get("limit"):
            return *self.error(429, 971, "too many requests"), {"Retry-After": wait}
        if fault == "refuse":
            status = self.random.choice([401, 403, 429, 500, 503] if method == "GET" else [429, 503])
            return *self.error(status, 1000, "not now"), {"Retry-After": "1"}
        if method != "GET" and path != ["adjustendpoints"] and "rival" in self.options:
            self.control("add", *self.options.pop("rival").split())
        before = list(self.records)
        try:
            self.authorize(method, headers)
            answer = self.route(method, path, query, body)
        except Refusal as refusal:
            answer = *self.error(*refusal.args), {}
            if not isinstance(self, Webhook):
                self.records = before
        if wait := self.options.get("scarce"):
            answer[2]["Ratelimit"] = f'"default";r=5;t={wait}'
        if self.is_lying:
            self.records = before
        self.damage += [name for name, was in self.guarded.items() if self.find(name) != was]
        self.damage += [name for name in self.watched if not self.find(name)]
        return fault if fault == "lose" and method != "GET" else answer


class Cloudflare(Account):
    def fit(self, name, *kinds):
        return name == ZONE or "TXT" in kinds

    def error(self, status, code, message):
        errors = [dict(code=code, message=message)]
        return 400 if status == 409 else status, dict(success=False, errors=errors, result=None)

    def route(self, method, path, query, body):
        more = {}
        match method, path:
            case "GET", ["zones"]:
                zone = dict(id=ZONE_ID, name=ZONE, status="active")
                names = self.options.get("pending", "").split()
                zones = [dict(id="f" * 32, name=it, status="pending") for it in names] + [zone]
                names = self.options.get("closed", "").split()
                zones += [dict(id="c" * 32, name=it, status="active") for it in names]
                result = [it for it in zones if query.get("name") in (None, it["name"])]
            case _, ["zones", other, *_] if other == "c" * 32:
                raise Refusal(403, 10000, "not allowed")
            case _, ["zones", other, *_] if other != ZONE_ID:
                raise Refusal(404, 7003, "no such object")
            case "GET", ["zones", _, "dns_records"]:
                result = list(map(self.whole, self.records))
            case "POST", ["zones", _, "dns_records"]:
                result = self.post(body)
            case "POST", ["zones", _, "dns_records", "batch"]:
                if sum(map(len, body.values())) > 200:
                    raise Refusal(400, 1004, "too many operations")
                order = dict(deletes=self.delete, patches=self.patch, puts=self.put, posts=self.post)
                result = {key: list(map(do, body.get(key, []))) for key, do in order.items()}
            case "PUT", ["zones", _, "dns_records", record]:
                result = self.put(body | dict(id=record))
            case "DELETE", ["zones", _, "dns_records", record]:
                result = self.delete(dict(id=record))
            case _:
                raise Refusal(400, 7000, "no such route")
        if method == "GET":
            result, size, total = self.page(result, query)
            info = dict(page=int(query.get("page", 1)), per_page=size, count=len(result))
            more["result_info"] = info | dict(total_count=total, total_pages=-(-total // size))
        return 200, dict(success=True, errors=[], messages=[], result=result, **more), {}

    def whole(self, record):
        return dict(created_on=DATE, modified_on=DATE, meta={}, proxiable=True, tags=[]) | record

    def post(self, it, **more):
        proxied, ttl = it.get("proxied", False), it.get("ttl", 1)
        if ttl != 1 and not 60 <= ttl <= 86400:
            raise Refusal(400, 9021, "the TTL is out of range")
        if proxied and it["type"] == "A" and ip_address(it["content"]) in ip_network("10.0.0.0/8"):
            raise Refusal(400, 9003, "a private address cannot be proxied")
        if len(it.get("comment") or "") > 100:
            raise Refusal(400, 1004, "the comment is too long")
        more |= dict(proxied=proxied, comment=it.get("comment") or None)
        more |= {key: it[key] for key in ("tags", "settings") if key in it}
        value = it["content"].rstrip(".")
        return self.whole(self.add(it["name"], it["type"], value, 1 if proxied else ttl, **more))

    def patch(self, it):
        return self.post(self.delete(it) | it, id=it["id"])

    def put(self, it):
        self.delete(it)
        return self.post(it, id=it["id"])

    def delete(self, it):
        found = [record for record in self.records if record["id"] == it["id"]]
        if not found:
            raise Refusal(404, 81044, "no such record")
        self.remove(found)
        return self.whole(found[0])


class Gandi(Account):
    def error(self, status, _, message):
        return status, dict(code=status, message=message, cause="Refused", object="dns-record")

    def route(self, method, path, query, body):
        if query.get("sharing_id") != self.options.get("sharing_id"):
            raise Refusal(403, 0, "another organization")
        match method, path[1:] if path[:1] == ["livedns"] else path:
            case "GET", ["domains"]:
                items = [dict(fqdn=ZONE)]
            case _, ["domains", other, *_] if other != ZONE:
                raise Refusal(404, 0, "no such domain")
            case "GET", ["domains", _]:
                return 200, dict(fqdn=ZONE), {}
            case "GET", ["domains", _, "records"]:
                items = [self.rrset(*it) for it in self.rrsets()]
            case "POST", ["domains", _, "records"]:
                name, kind = full(body["rrset_name"]), body["rrset_type"]
                if self.find(name, kind):
                    raise Refusal(409, 0, "the RRset exists")
                return self.put(name, kind, body)
            case "PUT", ["domains", _, "records", name, kind]:
                return self.put(full(name), kind, body)
            case "DELETE", ["domains", _, "records", name, kind] if self.find(full(name), kind):
                self.remove(self.find(full(name), kind))
                return 204, None, {}
            case _:
                raise Refusal(404, 0, "not found")
        items, _, total = self.page(items, query)
        return 200, items, {"Total-Count": total}

    def rrset(self, name, kind, ttl, values):
        values = list(map(relative, values)) if kind == "CNAME" else values
        return dict(rrset_name=relative(name), rrset_type=kind, rrset_ttl=ttl, rrset_values=values)

    def put(self, name, kind, body):
        if body["rrset_ttl"] < 300:
            raise Refusal(400, 0, "the TTL is below 300")
        self.remove(self.find(name, kind))
        for value in body["rrset_values"]:
            self.add(name, kind, full(value) if kind == "CNAME" else value, body["rrset_ttl"])
        return 201, dict(message="created"), {}


class Webhook(Account):
    """What the published webhooks have in common.

    They delete first, then create one value after the other, and stop at the first error. Every
    error is a 500 without a body, and endpoints are not adjusted. The options are:

    simple      it adjusts to no TTLs, no wildcards, and one value for a name
    refuse      the router creates no record with one of these names
    outage      the router fails at `all` calls, at `writes`, or at `creations`
    late        the router makes a write, and the webhook fails afterwards
    duplicates  it answers 400 to a record that exists: `early`, before it makes any, or `late`
    """

    def error(self, status, _, message):
        is_refusal = status in (400, 409) and "duplicates" not in self.options
        return (500, "") if is_refusal or status == 500 else (status, message)

    def authorize(self, method, headers):
        if headers.get("Accept" if method == "GET" else "Content-Type") != WEBHOOK:
            raise Refusal(406, 0, "another media type")

    def route(self, method, path, query, body):
        match method, path:
            case "GET", [""]:
                answer = dict(include=[ZONE])
            case "GET", ["records"]:
                self.check_outage("all")
                listed = self.endpoints()
                answer = (self.page(listed, {})[0] if self.is_lying else listed) or None
            case "POST", ["adjustendpoints"] if "simple" in self.options:
                if any(it["dnsName"].startswith("refused.") for it in body):
                    raise Refusal(400, 0, "this name is not allowed")
                plain = [it for it in body if not it["dnsName"].startswith("*")]
                answer = [it | dict(targets=it["targets"][:1], recordTTL=0) for it in plain]
            case "POST", ["adjustendpoints"]:
                answer = body
            case "POST", ["records"]:
                self.check_outage("all", "writes")
                old = body.get("updateOld", []) + body.get("delete", [])
                self.apply(old, body.get("create", []) + body.get("updateNew", []))
                if "late" in self.options:
                    raise Refusal(500, 0, "the router has not answered")
                return 204, None, {}
            case _:
                raise Refusal(404, 0, "not found")
        return 200, answer, {"Content-Type": WEBHOOK}

    def check_outage(self, *kinds):
        if self.options.get("outage") in kinds:
            raise Refusal(500, 0, "the router is down")

    def endpoints(self):
        keys = "dnsName", "recordType", "recordTTL", "targets"
        return [dict(zip(keys, it), labels={"id": it[0]}) for it in self.rrsets()]

    def apply(self, old, new):
        listed = self.endpoints()
        if self.options.get("duplicates") == "early" and not old and any(map(self.at, new)):
            raise Refusal(400, 0, "the record exists")
        for it in old:
            if it not in listed:
                raise Refusal(500, 0, "not as it was listed")
            self.remove(self.at(it))
        for it in new:
            self.check_outage("creations")
            if it["dnsName"] in self.options.get("refuse", "").split():
                raise Refusal(400, 0, "this name is not allowed")
            self.create(it)

    def at(self, endpoint):
        return self.find(endpoint["dnsName"], endpoint["recordType"])

    def create(self, it, **more):
        if self.at(it):
            raise Refusal(400, 0, "the record exists")
        for value in it["targets"]:
            self.add(it["dnsName"], it["recordType"], value, it.get("recordTTL", 0), **more)


class Unifi(Webhook):
    """It refuses wildcard aliases and TXT records with a TTL, and overwrites an alias."""

    def create(self, it):
        if it["recordType"] == "TXT" and it.get("recordTTL"):
            raise Refusal(400, 0, "a TXT record has no TTL")
        if it["recordType"] == "CNAME":
            if it["dnsName"].startswith("*"):
                raise Refusal(400, 0, "an alias cannot be a wildcard")
            self.remove(self.at(it))
        super().create(it)


class Mikrotik(Webhook):
    """It stores properties, and lists them with the router's defaults and without `webhook/`."""

    def create(self, it):
        given = it.get("providerSpecific", [])
        properties = {each["name"].removeprefix("webhook/"): each["value"] for each in given}
        if set(properties) - {"comment", "disabled", "regexp", "match-subdomain", "address-list"}:
            raise Refusal(400, 0, "unknown property")
        super().create(dict(recordTTL=3600) | it, properties=dict(disabled="false") | properties)

    def endpoints(self):
        def properties(endpoint):
            stored = self.at(endpoint)[0].get("properties", {})
            return [dict(name=name, value=value) for name, value in stored.items()]

        return [it | dict(providerSpecific=properties(it)) for it in super().endpoints()]


class Adguard(Webhook):
    """It stores all its rules at once, has no TTLs, and appends to an existing RRset."""

    def apply(self, old, new):
        before = list(self.records)
        try:
            super().apply(old, new)
        except Refusal:
            self.records = before
            raise

    def create(self, it):
        for value in it["targets"]:
            self.add(it["dnsName"], it["recordType"], value, 0)


class Opnsense(Webhook):
    """It has no TTLs, stores only the first value, and drops TXT records without an error.

    The resolver is reloaded only after a whole request has succeeded; `zone` shows what it serves.
    With the option `busy`, the next reload fails.
    """

    served = ()

    def control(self, verb, *words):
        return sorted(map(shown, self.served)) if verb == "zone" else super().control(verb, *words)

    def apply(self, old, new):
        super().apply(old, new)
        if self.options.pop("busy", None) is not None:
            raise Refusal(500, 0, "the resolver cannot be reloaded")
        self.served = list(self.records)

    def create(self, it):
        if it["recordType"] != "TXT":
            super().create(it | dict(targets=it["targets"][:1], recordTTL=0))


def provider(account):
    """The class of an account; none if its name is unknown."""
    first, second, *_ = account.split("-") + [""]
    routers = dict(unifi=Unifi, mikrotik=Mikrotik, adguard=Adguard, opnsense=Opnsense)
    return dict(cloudflare=Cloudflare, gandi=Gandi, webhook=routers.get(second, Webhook)).get(first)


def full(name):
    return ZONE if name == "@" else name[:-1] if name.endswith(".") else f"{name}.{ZONE}"


def relative(name):
    return "@" if name == ZONE else f"{name}.".removesuffix(f".{ZONE}.")


def shown(it):
    words = [it["name"], it["type"], it["content"], str(it["ttl"])]
    return " ".join(filter(None, words + [it["proxied"] and "proxied", it["comment"]]))


class Handler(BaseHTTPRequestHandler):
    accounts, lock = {}, threading.Lock()

    def respond(self):
        url = urlsplit(self.path)
        name, *path = map(unquote, url.path[1:].split("/"))
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        kind = provider(name)
        with self.lock:
            account = kind and self.accounts.setdefault(name, kind())
            if not account:
                answer = 404, "no such page", {}
            elif path == ["control"]:
                answer = 200, "\n".join(account.control(*unquote(url.query).split("+"))), {}
            else:
                query = dict(parse_qsl(url.query))
                answer = account.serve(self.command, path, query, self.headers, body)
        if answer in ("hang", "lose"):
            return time.sleep(10 if answer == "hang" else 0)
        status, body, fields = answer
        text = "" if status == 204 else body if isinstance(body, str) else json.dumps(body)
        self.send_response(status)
        usual = {"Content-Type": "application/json", "Content-Length": len(text)}
        for field in (usual | fields).items():
            self.send_header(*field)
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_POST = do_PUT = do_DELETE = respond

    def log_message(self, *_):
        pass


class Server(ThreadingTCPServer):
    request_queue_size = 128
    daemon_threads = True


if __name__ == "__main__":
    server = Server((sys.argv[1], 0), Handler)
    print("port", server.server_address[1], flush=True)
    server.serve_forever()
