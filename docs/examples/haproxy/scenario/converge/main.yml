name: converge
description: Rolls out a release or repairs drift; a drift check is its dry run
extends: covenant
input:
  serial: { type: string, default: "1", description: A number of hosts at a time or a percentage }
tasks:
  - on: [lb]
    block:
      - include: balancer.yml

  - on: [web]
    serial: ${ input.serial }
    block:
      - include: backend.yml

      # After a failure the back end stays drained, and the next run repeats this whole block.
      - name: Start the release
        onchanges: [release]
        block:
          - name: Drain the back end
            module: core.exec.run
            delegate_to: lb
            timeout: 5m
            params:
              cmd: /usr/local/sbin/haproxy-backend
              args: [drain, "${ soulprint.self.sid }"]

          - include: restart.yml

          - name: Enable the back end
            module: core.exec.run
            delegate_to: lb
            timeout: 1m
            params:
              cmd: /usr/local/sbin/haproxy-backend
              args: [enable, "${ soulprint.self.sid }"]
