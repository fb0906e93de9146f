"""Words for the parties behind a cluster, shared by pages and the terminal."""

from rackstream.domain.formatting import cents_down, percent
from rackstream.invest.parties.reader import Party
from rackstream.invest.parties.records import Record


def record_rows(record: Record) -> list[tuple[str, str]]:
    uptime = percent(record.available_gpu_seconds, record.contracted_gpu_seconds)
    utilisation = percent(record.busy_gpu_seconds, record.contracted_gpu_seconds)
    return [
        ("Clusters", f"{record.clusters:,}"),
        ("Cluster-months", f"{record.months:,}" if record.months else "under 1"),
        ("Uptime", uptime if record.hours else "not measured"),
        ("Utilisation", utilisation if record.hours else "not measured"),
        ("Assigned to holders", cents_down(record.holders_usd6)),
        ("Income from customers", cents_down(record.customers_usd6)),
        ("Income from related parties", cents_down(record.related_usd6)),
        ("Self-reported income", cents_down(record.reported_usd6)),
        ("Defaults", str(record.defaults)),
        ("Dismissed or resigned", str(record.dismissals)),
    ]


def namesake_warning(party: Party) -> str:
    return f"{party.namesakes[0]} uses this name too. Trust the address, not the name."
