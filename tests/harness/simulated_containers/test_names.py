"""The faults of DNS in a compose project."""

from tests.harness.simulated_containers.busybox import CAMPAIGN, STORE, log_of, needs_busybox, script

pytestmark = needs_busybox
FAIL = '{ fault = "dns", role = "worker", start_s = 0.1, duration_s = 0.3, answer = "no-such-name" }'
MOVE = '{ fault = "new-address", role = "store", start_s = 0.5, duration_s = 0.1, required = false }'
WORKER = script("while sleep 0.1; do nslookup -type=a -timeout=1 -retry=1 store || true; done")


def test_a_peer_and_the_service_itself_see_the_new_address(project):
    says_address = f"echo own $(grep store /etc/hosts); exec {' '.join(STORE['command'])}"
    project.write({"worker": WORKER, "store": STORE | script(says_address)})
    run = project.run(FAIL, MOVE)
    assert run.verdict.validity == "valid"
    for line in ("NXDOMAIN", "Address: 10.77.0.254", "own 10.77.0.254 store"):
        assert line in log_of(run)


def test_a_lookup_over_tcp_meets_the_fault(project):
    query = r"\0\27\0\1\1\0\0\1\0\0\0\0\0\0\5store\0\0\1\0\1"
    asks = f"while sleep 0.1; do printf '{query}' | nc 127.0.0.11 53 | xxd -p -c 99; done"
    project.write({"worker": script(asks), "store": STORE})
    log = log_of(project.run(FAIL, campaign=CAMPAIGN.replace("duration_s = 1", "duration_s = 0.5")))
    assert "0001858300010000" in log  # the header for "no such name"
    assert "0001858000010001" in log  # that of an answer with one record


def test_a_fixed_address_stays(project):
    project.write({"worker": WORKER, "store": STORE | {"networks": {"default": {"ipv4_address": "10.77.0.9"}}}})
    run = project.run(MOVE)
    assert run.verdict.validity == "valid"
    assert "Address: 10.77.0.9" in log_of(run)
    assert "10.77.0.254" not in log_of(run)
