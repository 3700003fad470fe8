# Prints a line for each probe, and serves a set.  The test stops and starts this service once.
probe() { name=$1; shift; echo "probe $name=$*"; }
capacity() { dd if=/dev/zero of="$1/filler" bs=64k count=9 2>/dev/null; stat -c %s "$1/filler"; }
address() { nslookup -type=a "$1." | grep -o '172\.29\.[0-9.]*'; }
on_stop() {
    probe stop_signal USR1
    probe pre_stop $(cat /tmp/pre_stop)
    probe stop_grace_period cuts the stop short
    sleep 8
    probe stop_grace_period is ignored
}
trap on_stop USR1

if [ -e /tmp/has-started ]; then
    until [ "$(wc -l </tmp/post_start)" = 2 ]; do sleep 0.1; done
    probe post_start $(cat /tmp/post_start)
else
    touch /tmp/has-started
    probe depends_on $(cat /shared/order)
    probe read_only $(cat /shared/sealed)
    probe command "$@"
    probe environment "$PRICE"
    probe working_dir "$PWD"
    probe user $(cat /shared/user)
    probe init $([ $$ != 1 ] && echo yes)
    probe hostname $(hostname)
    probe domainname $(grep -o front.shop.test /etc/hosts)
    probe networks $(address alias)
    probe links $(address linked)
    probe dns_search $(grep ^search /etc/resolv.conf)
    probe dns_opt $(grep -o attempts:1 /etc/resolv.conf)
    probe extra_hosts $(grep fixed /etc/hosts) $(grep -c '^[0-9.]*.gateway' /etc/hosts)
    probe shm_size $(capacity /dev/shm)
    probe tmpfs $(stat -c %a /short) $(capacity /short)
    probe volumes $(cat /data/seed /shared/long)
    probe configs $(/script) $(stat -c %a /script /plain) $(chmod 600 /plain && cat /plain)
    probe secrets $(stat -c %a /run/secrets/renamed) $(cat /run/secrets/renamed)
    [ ! -e /data/steps ] || probe pre_start $(cat /data/steps)
fi
echo serving
nc -ll -p 7000 -e /bin/set-server &
wait
