# The project starts only if the job `probe` knows the name of the other service, and its extra host and host name.
services:
  front:
    image: ${IMAGE:-knhk-base}
    command: sleep infinity
    init: true
  probe:
    image: ${IMAGE:-knhk-base}
    depends_on: [front]
    extra_hosts: ["extra:192.0.2.7"]
    command: sh -exc "getent hosts front; getent hosts extra; test $$(hostname) = probe"
