// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test cases for the service module under three init systems, and for cron jobs. They run in a
 * container.
 *
 * @module
 */

import { match, strictEqual } from "node:assert/strict";
import { converge, expect, refuse, type Target, task } from "../../soulstack/soul/testing.ts";
import type { Cases } from "./container.ts";

const name = "app";

/** Records its daemon as OpenRC's start-stop-daemon does. Debian has that of dpkg in its place. */
const OPENRC_DAEMON = String.raw`#!/sbin/openrc-run
command=/bin/sleep command_args=1000 command_background=1 pidfile=/run/app.pid
start_post() {
  mkdir -p /run/openrc/daemons/app
  printf 'exec=/bin/sleep\nargv_0=/bin/sleep\nargv_1=1000\npidfile=/run/app.pid\n' >/run/openrc/daemons/app/001
}
stop_pre() { rm -rf /run/openrc/daemons/app; }
stop() { pkill -F /run/app.pid; rm -f /run/app.pid; }
`;

function unitFile(lines: string): ReturnType<typeof task> {
  const content =
    `[Service]\n${lines}\n[Install]\nWantedBy=multi-user.target\nAlias=nick.service\n`;
  return task("file.present", { path: "/usr/lib/systemd/system/app.service", content });
}

/** Tests all service states with an init script that creates /run/app while it is running. */
async function checkScript(host: Target, content: string, link: string): Promise<void> {
  await converge(host, task("file.present", { path: "/etc/init.d/app", content, mode: "0755" }));
  await converge(host, task("service.running", { name, enabled: true }));
  await host.sh(`test -e /run/app; test -L ${link}`);
  await converge(host, task("service.disabled", { name }));
  await converge(host, task("service.stopped", { name }));
  await host.sh(`test ! -e /run/app; test ! -L ${link}`);
  await refuse(host, task("service.masked", { name }), /without systemd/);
}

export const SERVICE_CASES: Cases = {
  async "core.service drives systemd, and restarts with the new definition"(host) {
    const running = task("service.running", { name, enabled: true });
    const sleeping = (seconds: number) => unitFile(`Type=exec\nExecStart=/bin/sleep ${seconds}`);
    const state = () =>
      host.sh(
        "echo $(set +e; systemctl is-active app; systemctl is-enabled app; ps -o args= -C sleep)",
      );
    await refuse(host, running, /not_found/);
    await expect(host, "changed unknown", [sleeping(1000), running], true);
    await converge(host, sleeping(1000));
    await converge(host, running);
    const update = [sleeping(2000), task("service.restarted", { name }, { onchangesIdx: [0] })];
    await expect(host, "changed changed", update, true);
    await expect(host, "changed unknown", [task("service.stopped", { name }), running], true);
    strictEqual(await state(), "active enabled /bin/sleep 1000");
    await expect(host, "changed changed", update);
    await expect(host, "ok skipped ok", [...update, task("service.enabled", { name: "nick" })]);
    strictEqual(await state(), "active enabled /bin/sleep 2000");
    for (const moduleState of ["disabled", "stopped"]) {
      await converge(host, task(`service.${moduleState}`, { name }));
    }
    strictEqual(await state(), "inactive disabled");
    for (const moduleState of ["enabled", "masked"]) {
      await converge(host, task(`service.${moduleState}`, { name }));
    }
    strictEqual(await state(), "inactive masked");
    await refuse(host, running, /is masked/);
    const unmasked = task("service.unmasked", { name });
    await expect(host, "changed unknown", [unmasked, running], true);
    await converge(host, unmasked);
    await host.sh("systemctl mask --runtime app");
    await converge(host, unmasked);
    await converge(
      host,
      unitFile("ExecStart=/bin/sleep 1000\nExecReload=/bin/touch /run/reloaded"),
    );
    const reloaded = task("service.reloaded", { name });
    const events = await expect(host, "changed changed", [reloaded, reloaded]);
    strictEqual(events.map(({ changes }) => changes).join(), "start app,reload app");
    await host.sh("test -e /run/reloaded");
    await refuse(host, task("service.disabled", { name: "dbus" }), /mask it instead/);
    await host.sh(String.raw`cd /usr/lib/systemd/system
      printf '[Service]\nExecStart=/bin/true\n[Install]\nAlso=lazy.socket\n' >lazy.service
      printf '[Socket]\nListenStream=/run/lazy\n[Install]\nWantedBy=sockets.target\n' >lazy.socket`);
    for (const moduleState of ["enabled", "disabled"]) {
      await converge(host, task(`service.${moduleState}`, { name: "lazy" }));
      strictEqual(await host.sh("systemctl is-enabled lazy.socket || :"), moduleState);
    }
  },

  async "core.service fails if systemctl succeeds but the service does not run"(host) {
    await converge(host, unitFile("ExecCondition=/bin/false\nExecStart=/bin/sleep 1000"));
    await refuse(host, task("service.running", { name }), /not_reached/, "changed");
    await converge(host, unitFile("Type=exec\nExecStart=/nowhere"));
    await refuse(host, task("service.running", { name }), /program_failed/, "changed");
  },

  async "core.service.stopped warns of a socket that can start the service again"(host) {
    await converge(host, unitFile("ExecStart=/bin/sleep 1000"));
    await host.sh(
      String.raw`printf '[Socket]\nListenStream=/run/app\n' >/etc/systemd/system/app.socket
      systemctl daemon-reload; systemctl start app.socket app`,
    );
    const stopped = task("service.stopped", { name });
    match(String((await converge(host, stopped)).warnings), /"app.socket" is active/);
    await host.sh("systemctl stop app.socket");
    strictEqual((await expect(host, "ok", [stopped]))[0]?.warnings.join(), "");
  },

  async "core.service fails for a crash loop, and accepts the repaired service"(host) {
    const [running, restarted] = [
      task("service.running", { name }),
      task("service.restarted", { name }),
    ];
    const script = (text: string) =>
      unitFile(`ExecStart=/bin/sh -c '${text}'\nRestart=always\nStartLimitInterval=0`);
    await host.sh("systemctl start systemd-journald");
    await converge(host, script("echo no database; sleep 1; exit 1"));
    const [restart] = await expect(host, "failed", [restarted]);
    match(String(restart?.error?.message), /does not stay up/);
    const [check] = await expect(host, "failed", [running]);
    match(String(check?.error?.message), /automatic restarts: \d+[^]*^no database$/m);
    await expect(host, "changed", [task("service.restarted", { name, min_uptime: "0s" })]);
    const repair = await expect(host, "changed changed ok", [
      script("sleep 1000"),
      restarted,
      running,
    ]);
    const job = await expect(host, "changed changed", [
      unitFile("Type=oneshot\nExecStart=/bin/true"),
      restarted,
    ]);
    strictEqual([...repair, ...job].flatMap(({ warnings }) => warnings).join(), "");
  },

  async "core.service drives System V init scripts"(host) {
    await host.sh("rm -rf /run/systemd/system /run/openrc /sbin/openrc");
    await checkScript(
      host,
      `#!/bin/sh
### BEGIN INIT INFO
# Provides: app
# Required-Start:
# Required-Stop:
# Default-Start: 2 3 4 5
# Default-Stop: 0 1 6
### END INIT INFO
case $1 in start) touch /run/app;; stop) rm /run/app;; status) test -e /run/app;; esac
`,
      "/etc/rc2.d/S??app",
    );
  },

  async "core.service drives OpenRC"(host) {
    await host.sh(
      `rm -r /run/systemd/system /etc/init.d/*; mkdir -p /run/openrc; echo default >/run/openrc/softlevel
      echo rc_cgroup_mode=none >>/etc/rc.conf; rc-update --update`,
    );
    await checkScript(
      host,
      "#!/sbin/openrc-run\nstart() { touch /run/app; }\nstop() { rm /run/app; }\n",
      "/etc/runlevels/default/app",
    );
    await converge(host, task("file.present", { path: "/etc/init.d/app", content: OPENRC_DAEMON }));
    const crash = () =>
      host.sh(`timeout 20 sh -c 'until pkill -9 -F /run/app.pid; do sleep 0.1; done
        until rc-service app status; [ $? = 32 ]; do sleep 0.1; done'`);
    await converge(host, task("service.running", { name }));
    for (const state of ["running", "stopped"]) {
      await crash();
      await converge(host, task(`service.${state}`, { name }));
    }
    strictEqual(await host.sh("rc-service app status >/dev/null || echo $?"), "3");
  },

  async "core.cron writes a job that cron runs"(host) {
    const job = {
      name,
      schedule: "@reboot",
      user: "nobody",
      command: "echo 1% 2\\% $(id -un) >/opt/pipe",
    };
    await refuse(host, task("cron.present", { ...job, user: "ghost" }), /user_missing/);
    await converge(host, task("cron.present", job));
    strictEqual(
      await host.sh("mkfifo -m 666 /opt/pipe; systemctl start cron; timeout 60 cat /opt/pipe"),
      "1% 2% nobody",
    );
    await converge(host, task("cron.absent", { name }));
  },
};
