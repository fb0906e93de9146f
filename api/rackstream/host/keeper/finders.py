"""Creates a task finder for each kind of task that a keeper performs."""

from collections.abc import Sequence

import httpx

from rackstream.base.settings import KeeperSettings
from rackstream.finance.auctions.tasks import AuctionTasks
from rackstream.finance.loans.tasks import LoanTasks, LoanWatch
from rackstream.finance.offerings.allotments import AllotmentTasks
from rackstream.finance.offerings.tasks import DeliveryWatch, LostWalletTasks, OfferingTasks
from rackstream.finance.votes.tasks import VoteTasks
from rackstream.invest.share_loans.tasks import ShareLoanTasks
from rackstream.kit.tasks import TaskContext, TaskFinder
from rackstream.oracle.reporters.tasks import FinalizeTasks, ReporterSetTasks
from rackstream.own.clusters.tasks import SpecTasks
from rackstream.own.income.tasks import DistributionTasks, PauseWatch
from rackstream.own.shares.tasks import ExpiredPledgeTasks
from rackstream.sell.leases.tasks import LeaseTasks
from rackstream.sell.payments.tasks import StuckPaymentTasks
from rackstream.sell.prepayments.tasks import PrepaymentRefundTasks


def task_finders(
    settings: KeeperSettings,
    context: TaskContext,
    http: httpx.AsyncClient,
    reporter_urls: Sequence[str],
) -> list[TaskFinder]:
    """Create the task finders, in the order in which their tasks are sent."""
    return [
        AllotmentTasks(context, settings.day_wei),
        FinalizeTasks(context),
        ReporterSetTasks(context),
        SpecTasks(context),
        DistributionTasks(context, settings.interval_s),
        PauseWatch(context),
        LostWalletTasks(context),
        OfferingTasks(context),
        DeliveryWatch(context),
        LoanTasks(context),
        VoteTasks(context),
        AuctionTasks(context, settings.close_any_auction),
        LoanWatch(context, settings.least_coverage_bps),
        StuckPaymentTasks(context),
        PrepaymentRefundTasks(context),
        ExpiredPledgeTasks(context),
        LeaseTasks(context, http, reporter_urls, settings.lease_hours),
        ShareLoanTasks(context, settings.share_loan_hours),
    ]
