name: patch
description: Upgrades, reboots and checks one host after the other, and stops at the first failure
extends: covenant
tasks:
  # No host is taken down while another is unhealthy.
  - include: health.yml

  # A number of hosts, or a percentage such as "25%".
  - serial: 1
    block:
      - name: Upgrade all packages
        module: core.pkg.upgraded
        register: upgrade
        params: {}

      - include: reboot.yml

      - name: Start the new version of the agent
        module: core.agent.restarted
        when: "'batuta' in register.upgrade.packages && !register.pending.changed"
        params: {}

      - include: health.yml
