"""Finds the leader of a cluster of three nodes, after a Redis write has made it elect one."""

from harness.resp_client import Resp
from harness.weir_test import wait_until


def add_when_possible(node, key):
    with Resp(node.port) as client:
        wait_until(lambda: isinstance(client.call("XADD", key, "*", "n", 0), bytes), "a write", 60)


def leader_and_followers(cluster, voters=3):
    def leader():
        statuses = [node.cluster_status() for node in cluster.nodes.values()]
        if len({status["leader"] for status in statuses}) > 1:
            return None
        is_complete = all(len(status["voters"]) == voters for status in statuses)
        return is_complete and cluster.nodes.get(statuses[0]["leader"])

    add_when_possible(cluster[1], "/first")
    found = wait_until(leader, f"{voters} voters with a leader", 60)
    return [found] + [node for node in cluster.nodes.values() if node is not found]
