name: patch
description: Upgrades, reboots and checks one host after the other, and stops at the first failure
extends: covenant
input:
  serial: { type: string, default: "1", description: A number of hosts at a time or a percentage }
tasks:
  # No host is taken down while another is unhealthy.
  - include: health.yml

  - serial: ${ input.serial }
    block:
      - name: Upgrade all packages
        module: core.pkg.upgraded
        register: upgrade
        params: {}

      # As a trigger, this outlasts a failure of the tasks before the restart.
      - name: Note a new version of the agent
        module: core.noop.run
        register: agent
        changed_when: "'batuta' in register.upgrade.packages"
        params: {}

      - include: reboot.yml

      - name: Start the new version of the agent
        module: core.agent.restarted
        onchanges: [agent]
        when: "!register.pending.changed"
        params: {}

      - include: health.yml
