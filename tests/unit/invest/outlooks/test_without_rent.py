"""The outlook of a live cluster that has neither income nor a forecast."""

from tests.support.contracts.scenario import travel_to_epoch


def test_outlook__around_the_first_report__names_what_is_missing(income_cluster, terminal):
    assert "Nothing is measured yet" in terminal.ok("cluster outlook 1")

    travel_to_epoch(income_cluster.first_epoch + 1)
    income_cluster.report(0, energy_wh=0)

    assert "no estimate until rent has been paid" in terminal.ok("cluster outlook 1")
