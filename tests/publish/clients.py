"""Cloudflare's SDK and octoDNS at the mocks: they read what was published, and write beside it.

    clients.py URL TOKEN
"""

import sys

import cloudflare
from octodns.record import Record
from octodns.zone import Zone
from octodns_cloudflare import CloudflareProvider
from octodns_gandi import GandiProvider

URL, TOKEN = sys.argv[1:]
APP = dict(type="A", ttl=300, values=["198.51.100.1", "198.51.100.2"])


def sdk():
    api = cloudflare.Cloudflare(api_token=TOKEN, base_url=f"{URL}/cloudflare")
    [zone] = api.zones.list(name="example.org")
    records = api.dns.records

    def contents():
        return sorted(it.content for it in records.list(zone_id=zone.id))

    for record in records.list(zone_id=zone.id):
        # The SDK itself takes whatever comes.
        type(record).model_validate(record.to_dict())
        assert record.comment.endswith("owner=home")
    new = dict(name="sdk.example.org", type="A", content="203.0.113.1", ttl=60)
    [made] = records.batch(zone_id=zone.id, posts=[new]).posts
    records.batch(zone_id=zone.id, puts=[new | dict(id=made.id, content="203.0.113.2")])
    try:
        records.batch(zone_id=zone.id, deletes=[dict(id=made.id)], posts=[new, new])
        raise AssertionError("the same record was taken twice")
    except cloudflare.BadRequestError as error:
        assert error.errors[0].code == 81058
    assert contents() == APP["values"] + ["203.0.113.2"]
    records.batch(zone_id=zone.id, deletes=[dict(id=made.id)])
    assert contents() == APP["values"]


def at_cloudflare():
    return CloudflareProvider("mock", token=TOKEN, api_url=f"{URL}/cloudflare", pagerules=False)


def at_gandi():
    provider = GandiProvider("mock", TOKEN)
    provider._client.endpoint = f"{URL}/gandi"
    return provider


def octodns(connect):
    assert connect().list_zones() == ["example.org."]
    for target in ["one.example.net.", "app.example.org."]:
        zone, provider = Zone("example.org.", []), connect()
        provider.populate(zone)
        [app] = [it for it in zone.records if it.name == "app"]
        assert (app.ttl, app.values) == (APP["ttl"], APP["values"])
        alias = Record.new(zone, "octo", dict(type="CNAME", ttl=300, value=target))
        zone.add_record(alias, replace=True)
        assert provider.apply(provider.plan(zone)) == 1
        assert connect().plan(zone) is None


sdk()
octodns(at_cloudflare)
octodns(at_gandi)
