name: create
description: Sets up the back ends (coven web), and then the load balancers (coven lb)
create: true
extends: covenant
tasks:
  - on: [web]
    block:
      - include: backend.yml
      - name: Start the release
        onchanges: [release]
        block:
          - include: restart.yml

  - on: [lb]
    block:
      - include: balancer.yml
