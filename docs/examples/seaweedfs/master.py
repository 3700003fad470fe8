"""The master and the volume server of SeaweedFS.  The filers keep their logs of changes there."""

from knhk import Host


def command(node: Host) -> list[list[str]]:
    master = f"weed master -ip={node.ip} -mdir=master -peers=none -volumeSizeLimitMB=8 -telemetry=false"
    volume = f"weed volume -ip={node.ip} -dir=. -max=40 -master={node.ip}:9333"
    return [master.split(), volume.split()]
