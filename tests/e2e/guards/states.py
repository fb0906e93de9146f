"""The states in which every verb is tried. Each function leads there from the opening."""

import random

from tests.stories import acts
from tests.stories.story import DIRECT, OFFERED


def _turn(cluster):
    return acts.Turn(random.Random(0), cluster, "ann")


def ordinary(stage):
    stage.do_business()


def replacement_wallet(stage):
    """Ann has lost her key, and acts with her new wallet."""
    stage.do_business()
    acts.lose_key(stage, _turn(OFFERED))
    assert stage.contract("ClusterShare", DIRECT).functions.balanceOf(stage["ann"]).call()


def recovered_wallet(stage):
    """Ann's lost key signs, and others name her lost wallet."""
    lost = stage.accounts["ann"]
    replacement_wallet(stage)
    stage.accounts |= {"ann": lost, "heir": stage.accounts["ann"]}


def frozen_wallet(stage):
    stage.do_business()
    for cluster in (OFFERED, DIRECT):
        line = f"share freeze create {cluster} --wallet {stage['ann']} --whole --reference case"
        stage.send(line, stage.accounts["agent"])


def paused_stablecoin(stage):
    stage.do_business()
    coin = stage.contract("Stablecoin").address
    pause = stage.platform.web3.keccak(text="pause()")[:4]
    stage.platform.web3.eth.send_transaction({"from": stage["issuer"], "to": coin, "data": pause})


def default(stage):
    """The offered cluster has missed its loan's payments."""
    stage.platform.advance(days=62)
    stage.do_business()


def auction(stage):
    default(stage)
    stage.send(f"auction enforce {OFFERED} --amount 60000", stage.accounts["ann"])


def retired_cluster(stage):
    stage.do_business()
    stage.platform.sell_cluster(OFFERED, 150_000)


def former_operator(stage):
    stage.cluster = DIRECT
    stage.do_business()
    issuer = stage.accounts["issuer"]
    stage.send(f"cluster appoint {DIRECT} --power operator --who {stage['deputy']}", issuer)
    stage.send(f"cluster dismiss-operator {DIRECT} --who {issuer}", issuer)


def previous_release(stage):
    """Its fixture deploys the platform with the previous contracts."""
    stage.do_business()


STATES = {
    state.__name__: state
    for state in (
        ordinary,
        recovered_wallet,
        replacement_wallet,
        frozen_wallet,
        paused_stablecoin,
        default,
        auction,
        retired_cluster,
        former_operator,
        previous_release,
    )
}
