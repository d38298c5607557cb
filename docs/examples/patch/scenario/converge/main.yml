name: converge
description: Makes the reboots that are pending; a drift check reports them
extends: covenant
tasks:
  - serial: 1
    block:
      - include: reboot.yml
      - include: health.yml
