// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts a disposable Debian container with systemd for tests, in its own namespaces and cgroup and
 * without a network. All changes in it are discarded at the end.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import {
  FromKeeperSchema,
  FromSoulSchema,
  type TaskEvent,
} from "../../proto/gen/soul/keeper_pb.ts";
import { formatLine, readMessages } from "../../soulstack/destiny/modules/wire.ts";
import { outputOf, type Target } from "../../soulstack/soul/testing.ts";
import { endChild } from "../support/child_process.ts";
import { prepareDebianPackages } from "./debian_root.ts";

const BOOT = fileURLToPath(new URL("boot.sh", import.meta.url));

export interface Container extends Target, AsyncDisposable {
  /**
   * Returns a target with a new agent, started with this command prefix. An agent collects its
   * facts at its first task.
   */
  through(...prefix: string[]): Target;
  /** Copies a file or folder of this machine into the container. */
  copyIn(from: string, to: string): Promise<unknown>;
  /** The command prefix that runs a program in the container. It fails during a reboot. */
  readonly enter: readonly string[];
  /** The command prefix that runs a program of this machine in the container's network. */
  readonly enterNetwork: readonly string[];
}

/** Steps of `hosts_test.ts` by name. Each step gets a new container. */
export type Cases = Readonly<
  Record<string, (host: Container, startAnother: () => Promise<Container>) => Promise<void>>
>;

/** Gives the container's apt a repository with the real packages that tests install. */
export async function offerPackages(host: Container): Promise<void> {
  await host.copyIn(await prepareDebianPackages(), "/opt/packages");
  await host.sh(
    "echo 'deb [trusted=yes] file:/opt/packages ./' >/etc/apt/sources.list; apt-get -qq update",
  );
}

/** Runs a script until it succeeds. */
function until(script: string): Promise<string> {
  return outputOf(["timeout", "120", "sh", "-c", `until ${script}; do sleep 0.1; done`]);
}

/** Creates a cgroup below this process's own, so that the existing limits still apply. */
async function makeControlGroup(): Promise<string> {
  const top = await outputOf(["findmnt", "-nf", "-t", "cgroup2", "-o", "TARGET"]);
  const own = /^0::(.*)/m.exec(await Deno.readTextFile("/proc/self/cgroup"))?.[1];
  return await Deno.makeTempDir({ dir: `${top}${own}`, prefix: "batuta-" });
}

function startAgent(
  [program = "", ...args]: readonly string[],
  cleanup: AsyncDisposableStack,
): Target["apply"] {
  const child = new Deno.Command(program, {
    args: [...args, "batuta", "soul", "apply"],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const input = child.stdin.getWriter();
  const messages = readMessages(FromSoulSchema, child.stdout);
  cleanup.defer(async () =>
    void await Promise.all([input.close(), Array.fromAsync(messages), child.status])
  );
  return async (tasks, dryRun = false) => {
    const value = { applyId: crypto.randomUUID(), tasks, dryRun };
    await input.write(
      new TextEncoder().encode(
        formatLine(FromKeeperSchema, { payload: { case: "applyRequest", value } }),
      ),
    );
    const events: TaskEvent[] = [];
    while (true) {
      const next = await messages.next();
      ok(!next.done, "The agent has ended");
      const { payload } = next.value;
      if (payload.case === "runResult") return events;
      if (payload.case === "taskEvent") events.push(payload.value);
    }
  };
}

export async function startContainer(root: string, executable: string): Promise<Container> {
  await using starting = new AsyncDisposableStack();
  const folder = starting.adopt(await Deno.makeTempDir(), (path) => Deno.remove(path));
  const control = starting.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const group = starting.adopt(
    await makeControlGroup(),
    async (path) => void await until(`find '${path}' -type d -delete`),
  );
  await Deno.chmod(group, 0o755);
  const unshare =
    "setpriv --pdeathsig KILL unshare --mount --pid --net --uts --ipc --cgroup --kill-child";
  const keeper = new Deno.Command("sh", {
    args: [
      "-ec",
      `echo $$ >"$0/cgroup.procs"; exec ${unshare} sh "$@"`,
      group,
      BOOT,
      root,
      folder,
      executable,
      `${control}/pid`,
    ],
    stdin: "null",
  }).spawn();
  starting.defer(async () => void await endChild(keeper, "SIGKILL"));
  // Only the container's systemd creates this file, so nsenter cannot run before the root is
  // changed.
  const findPid = `pid=$(cat '${control}/pid' 2>/dev/null) && [ -e "/proc/$pid/root/run/ready" ]`;
  await until(`kill -0 ${keeper.pid} || exit; ${findPid}`);
  await Deno.writeTextFile(
    `${control}/enter`,
    // If nsenter forked, a shutdown would stop it with its child, and the container could not end.
    `${findPid} || exit 255
    exec nsenter --all --root --wd --no-fork --target $pid /usr/bin/env -i HOME=/root \\
      PATH=/usr/local/bin:/usr/sbin:/usr/bin sh -c '"$@"; exit $?' sh "$@"`,
  );
  const enter = ["sh", `${control}/enter`];
  const cleanup = starting.move();
  const sh = (script: string) => outputOf([...enter, "sh", "-ec", script]);
  const through = (...prefix: string[]): Target => {
    let agent: Target["apply"] | undefined;
    return {
      apply: (tasks, dryRun) =>
        (agent ??= startAgent([...enter, ...prefix], cleanup))(tasks, dryRun),
      sh,
      snapshot: () =>
        sh(
          "find /etc /srv /var/lib/dpkg/status ! -type d -printf '%p %C@\\n' | sort; cat /proc/mounts",
        ),
    };
  };
  const copyIn = (from: string, to: string) =>
    outputOf(["sh", "-ec", `${findPid} || exit; cp -rT "$0" "/proc/$pid/root$1"`, from, to]);
  return {
    ...through(),
    through,
    copyIn,
    enter,
    enterNetwork: ["nsenter", "--net", "--target", String(keeper.pid)],
    [Symbol.asyncDispose]: () => cleanup.disposeAsync(),
  };
}
