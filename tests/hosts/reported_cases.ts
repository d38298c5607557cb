// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks that the modules which need a whole system change only what their dry run reports, and keep
 * secrets private. They run in a container.
 *
 * @module
 */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { caseCount } from "../../lib/base/testing_seed.ts";
import { HOST_STATES } from "../../soulstack/destiny/modules/catalogue.ts";
import { converge, expect, task } from "../../soulstack/soul/testing.ts";
import { checkReported, type Sample } from "../../soulstack/soul/testing_reported.ts";
import type { Cases } from "./container.ts";

const TTL = "net.ipv4.ip_default_ttl";
const MOUNT = { path: "/srv/m", source: "tmpfs", fstype: "tmpfs" };
const JOB = { name: "job", schedule: "@daily", command: "true" };

const SETUP = String
  .raw`mkdir -p /srv/m /etc/cron.d /etc/sysctl.d /opt/deb/DEBIAN /opt/deb/etc; touch /etc/fstab
  useradd -m -d /srv/app app; groupadd staff2
  printf '[Service]\nExecStart=/bin/sleep 999\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/idle.service
  systemctl daemon-reload
  cd /opt; echo a >deb/etc/demo; echo /etc/demo >deb/DEBIAN/conffiles
  printf 'Package: demo\nVersion: 1\nArchitecture: all\nMaintainer: a\nDescription: a\n' >deb/DEBIAN/control
  dpkg-deb -b deb demo.deb; dpkg -i demo.deb`;

/** Returns a script that prints facts, given the command for each word. */
function factsOf(commands: Readonly<Record<string, string>>): string {
  return Object.entries(commands).map(([word, command]) =>
    `printf '%s\\t%s\\n' ${word} "$(echo $(${command}))"`
  ).join("\n");
}

const SAMPLES: Readonly<Record<string, Sample>> = {
  cron: {
    tasks: [task("cron.present", JOB), task("cron.absent", { name: JOB.name })],
    paths: "/etc/cron.d/job",
  },
  sysctl: {
    tasks: [70, 71].map((value) => task("sysctl.present", { name: TTL, value, filename: "own" })),
    paths: "/etc/sysctl.d/own.conf",
    facts: factsOf({ [TTL]: `sysctl -n ${TTL}` }),
    disturbances: [`sysctl -w ${TTL}=64`],
  },
  mount: {
    tasks: [
      task("mount.present", { ...MOUNT, opts: "noexec" }),
      task("mount.absent", { path: MOUNT.path }),
    ],
    facts: factsOf({ "/etc/fstab": "cat /etc/fstab", [MOUNT.path]: "findmnt -no OPTIONS /srv/m" }),
    disturbances: ["umount /srv/m || :", "mount -o remount,exec /srv/m || :", ": >/etc/fstab"],
  },
  user: {
    tasks: [
      task("user.present", { name: "app", shell: "/bin/sh", comment: "App", groups: ["staff2"] }),
    ],
    paths: "/srv/app",
    facts: factsOf({
      shell: "getent passwd app | cut -d: -f7",
      comment: "getent passwd app | cut -d: -f5",
      group: "id -G app",
    }),
    disturbances: ["usermod -s /bin/bash app", "usermod -c Other app", "usermod -G adm app"],
  },
  group: {
    tasks: [task("group.present", { name: "own" }), task("group.absent", { name: "own" })],
    facts: factsOf({ own: "getent group own" }),
    disturbances: ["gpasswd -a app own || :"],
  },
  service: {
    tasks: [task("service.running", { name: "idle", enabled: true, min_uptime: "0s" })],
    paths: "/etc/systemd/system/idle.service.d",
    facts: factsOf({
      start: "systemctl show -p MainPID idle",
      enable: "systemctl is-enabled idle",
    }),
    disturbances: ["systemctl reset-failed; systemctl stop idle", "systemctl disable idle", ":"],
  },
  pkg: {
    tasks: [true, false].map((hold) => task("pkg.installed", { name: "demo", hold })),
    paths: "/etc/demo",
    facts: factsOf({ demo: "dpkg-query -W -f '${Status}' demo" }),
    disturbances: ["apt-mark hold demo", "apt-mark unhold demo"],
  },
  firewall: {
    tasks: [task("firewall.present", { port: 22 }), task("firewall.absent", { port: 22 })],
    facts: factsOf({
      "22/tcp": "ufw show added | grep 22/",
      "80/tcp": "ufw show added | grep 80/",
    }),
    disturbances: ["ufw allow 80/tcp", "ufw delete allow 22/tcp"],
  },
};

const IN_A_FOLDER = ["archive", "block", "directory", "file", "git", "line", "repo", "url"];
/** These leave no result of their own, or run programs whose effects a dry run cannot list. */
const WITHOUT_RESULT = ["agent", "ansible", "cmd", "exec", "host", "http", "noop"];

export const REPORTED_CASES: Cases = {
  async "every module changes only what its dry run reports"(host) {
    deepStrictEqual(
      [...Object.keys(SAMPLES), ...IN_A_FOLDER, ...WITHOUT_RESULT].sort(),
      [...new Set(Object.keys(HOST_STATES).map((state) => state.split(".")[1]))].sort(),
    );
    await host.sh(SETUP);
    for (const sample of Object.values(SAMPLES)) {
      await checkReported(host, sample, caseCount(5, 12));
    }
  },

  async "a cron job, a kernel setting and a mount keep their secrets from other users"(host) {
    await host.sh("mkdir -p /etc/cron.d; touch /etc/cron.d/job /etc/sysctl.d/own.conf /etc/fstab");
    await converge(host, task("cron.present", JOB, { noDiff: true }));
    await converge(
      host,
      task("sysctl.present", { name: TTL, value: 70, filename: "own" }, { noDiff: true }),
    );
    await converge(host, task("mount.present", MOUNT, { noDiff: true }));
    strictEqual(
      await host.sh("stat -c %a /etc/cron.d/job /etc/sysctl.d/own.conf /etc/fstab"),
      "600\n600\n600",
    );
  },

  async "a diff shows the old lines of a file that is as its package installed it"(host) {
    const edit = task("line.absent", { path: "/etc/host.conf", regexp: "." });
    match((await expect(host, "changed", [edit], true))[0]?.diff ?? "", /^-multi on$/m);
    await host.sh("echo hush >>/etc/host.conf");
    match((await converge(host, edit)).diff, /@@\n-\(not shown: 2 lines [^\n]*\n$/);
  },
};
