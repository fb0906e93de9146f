"""The income feature for tests that hold a `Record`."""

from rackstream.cli.cluster_revenue import HOURS_SHOWN
from rackstream.oracle.audit.revenue_auditor import RevenueAuditor
from rackstream.own.income.plans.waterfall import plan_distribution, plan_payment


def pay_and_distribute(record, cluster_id, usd6, customer):
    record.send(customer, plan_payment, cluster_id, usd6)
    record.send(customer, plan_distribution, cluster_id)


def read_hours(record, cluster_id, count=HOURS_SHOWN):
    return record.read(lambda platform: RevenueAuditor(platform, cluster_id).hours(count))
