"""The files in which a server looks up the kernel's release and settings.  It warns of some, or sizes its tables."""

from __future__ import annotations

from harness.backends.processors import PAGE_BYTES
from harness.backends.simulator.kernel_release import RELEASE, VERSION

HUGE_PAGE_BYTES = PAGE_BYTES * (PAGE_BYTES // 8)
"""What one page of addresses can map."""
HUGE_PAGES = {
    "enabled": "always [madvise] never",
    "defrag": "always defer defer+madvise [madvise] never",
    "shmem_enabled": "always within_size advise [never] deny force",
    "hpage_pmd_size": HUGE_PAGE_BYTES,
    "khugepaged/max_ptes_none": HUGE_PAGE_BYTES // PAGE_BYTES - 1,
}
SYSCTLS = {
    "kernel/osrelease": RELEASE,
    "kernel/version": VERSION,
    "kernel/pid_max": 4194304,
    "kernel/threads-max": 131072,
    "kernel/core_pattern": "core",
    "vm/overcommit_memory": 0,
    "vm/overcommit_ratio": 50,
    "vm/max_map_count": 1048576,
    "vm/swappiness": 60,
    "vm/nr_hugepages": 0,
    "fs/file-max": 1048576,
    "fs/file-nr": "0\t0\t1048576",
    "fs/nr_open": 1048576,
    "fs/aio-max-nr": 65536,
    "fs/aio-nr": 0,
    **{f"net/core/{name}": 212992 for name in ("rmem_default", "rmem_max", "wmem_default", "wmem_max")},
    "net/ipv4/tcp_rmem": "4096\t131072\t6291456",
    "net/ipv4/tcp_wmem": "4096\t16384\t4194304",
    "net/ipv4/tcp_max_syn_backlog": 1024,
}
KERNEL_SETTINGS = {
    "/proc/version": f"Linux version {RELEASE} (knhk@knhk) (gcc) {VERSION}\n",
    "/proc/cmdline": "root=/dev/root\n",
    "/proc/swaps": "Filename\tType\tSize\tUsed\tPriority\n",
    "/proc/filesystems": "nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\n\text4\n",
    "/proc/cgroups": "#subsys_name\thierarchy\tnum_cgroups\tenabled\n",
    "/sys/devices/system/clocksource/clocksource0/current_clocksource": "kvm-clock\n",
    "/sys/devices/system/clocksource/clocksource0/available_clocksource": "kvm-clock \n",
    **{f"/proc/sys/{name}": f"{value}\n" for name, value in SYSCTLS.items()},
    **{f"/sys/kernel/mm/transparent_hugepage/{name}": f"{value}\n" for name, value in HUGE_PAGES.items()},
}
