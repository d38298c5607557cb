// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `keeper lab`: starts two Keepers and three agents on this machine, then runs a demo
 * and prints each `soulctl` command of the demo.
 *
 * @module
 */

import { join } from "node:path";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import converge from "../../docs/examples/notice/scenario/converge/main.yml" with { type: "text" };
import create from "../../docs/examples/notice/scenario/create/main.yml" with { type: "text" };
import manifest from "../../docs/examples/notice/service.yml" with { type: "text" };
import { shellWord } from "../../lib/base/shell.ts";
import { findEntry } from "../soul/folders.ts";
import { KeeperClient } from "../soulctl/client.ts";
import { soulctlCommand } from "../soulctl/command.ts";
import { writeCredentials } from "../soulctl/credentials.ts";
import { usageError } from "../usage.ts";
import { LabKeeper, LabProcesses } from "./lab_stage.ts";

const SIDS = ["web-1.lab.test", "web-2.lab.test", "web-3.lab.test"] as const;
const SOURCES = {
  "service.yml": manifest,
  "scenario/create/main.yml": create,
  "scenario/converge/main.yml": converge,
};
const TOKEN_FILE = "archon.jwt";
const WAIT_MS = 120_000;

function say(text: string): void {
  console.log(`\n# ${text}`);
}

/** Runs a `soulctl` command and throws unless it exits with `code`. `last` may contain spaces. */
async function soulctl(
  words: string,
  { last, code = 0 }: { last?: string; code?: number } = {},
): Promise<void> {
  console.log(`$ soulctl ${words}${last ? ` ${shellWord(last)}` : ""}`);
  await soulctlCommand().parseAsync(words.split(" ").concat(last ?? []), { from: "user" }).catch(
    (error) => {
      if (codeOf(error) !== "conflict") throw error;
      console.log(formatError(error));
      Deno.exitCode = 1;
    },
  );
  if (Deno.exitCode !== code) {
    throw new CodedError(
      "internal",
      `A command of the Keeper demo exited with code ${Deno.exitCode}, expected ${code}`,
    );
  }
  Deno.exitCode = 0;
}

async function until(what: string, holds: () => unknown): Promise<void> {
  for (const limit = Date.now() + WAIT_MS; !await holds(); await systemClock.sleep(50)) {
    if (Date.now() > limit) {
      throw new CodedError(
        "deadlineExceeded",
        `Timed out waiting until ${what} in the Keeper demo`,
      );
    }
  }
}

async function runDemo(stage: LabProcesses): Promise<void> {
  const { folder, first, second } = stage;
  const [credentials, git, root] = [
    join(folder, "credentials.yaml"),
    join(folder, "notice"),
    join(folder, "hosts"),
  ];
  const noticeOf = (sid: string) => join(root, sid, "notice.txt");
  const archon_jwt = (await stage.run([
    "keeper",
    "init",
    "--config",
    first.config,
    "--archon",
    "admin",
    "--jwt-file",
    "-",
  ])).trim();
  const killFirst = await stage.startKeeper(first);
  writeCredentials(credentials, { keeper_url: first.url, archon_jwt });
  Deno.env.set("SOULCTL_CONFIG", credentials);
  Deno.writeTextFileSync(join(folder, TOKEN_FILE), `${archon_jwt}\n`, { mode: 0o600 });

  say("Three agents exchange their one-time tokens for certificates, and connect");
  const client = new KeeperClient({ keeper_url: first.url, archon_jwt });
  await Promise.all(SIDS.map(async (sid) => {
    const { bootstrap_token } = await client.ask("POST /souls", {
      sid,
      transport: "agent",
      covens: ["web"],
    });
    await stage.startAgent(sid, String(bootstrap_token));
    await until(
      `${sid} has reported its facts`,
      () => client.ask("GET /souls/{sid}/soulprint", { sid }).catch(() => false),
    );
  }));
  await soulctl("souls list");

  say("Register a service from Git and create an instance on the hosts labeled web");
  await (await import("../../lab/services/repository.ts")).commitFiles(git, SOURCES);
  await soulctl("service register notice --ref main --git", { last: git });
  await soulctl("incarnation create demo --service notice --coven web --wait -i", {
    last: `root=${root}`,
  });

  say(`On ${SIDS[2]} a folder blocks the file: the run fails and locks the incarnation`);
  await Deno.mkdir(noticeOf(SIDS[2]));
  await soulctl("incarnation run demo converge -i text=Hello --wait", { code: 1 });
  await soulctl("incarnation run demo converge -i text=Hello --wait", { code: 1 });

  say("The operator removes the folder and releases the lock");
  await Deno.remove(noticeOf(SIDS[2]));
  await soulctl("incarnation unlock demo --reason", { last: "removed the folder" });
  await soulctl("incarnation run demo converge -i text=Hello --wait");

  say("Somebody removes a file by hand");
  await Deno.remove(noticeOf(SIDS[0]));
  await soulctl("incarnation check-drift demo", { code: 3 });

  say(
    `${first.kid} is killed in the middle of a run; ${second.kid} takes over the run and the agents`,
  );
  await stage.startKeeper(second);
  await soulctl("incarnation run demo converge -i text=Again -i pause_seconds=3");
  await until("the run has started", () => findEntry(noticeOf(SIDS[0])));
  await killFirst();
  writeCredentials(credentials, { keeper_url: second.url, archon_jwt });
  await soulctl("incarnation watch demo");
  await soulctl("souls list");
  await soulctl("incarnation list");
}

async function keepRunning(stage: LabProcesses): Promise<never> {
  stage.first.configure({ hasUi: true });
  await stage.startKeeper(stage.first);
  say(`Both Keepers run. Ctrl-C ends the lab and removes ${stage.folder}.
# Web interface: ${stage.first.url}/ui/
# Sign in with the token in ${join(stage.folder, TOKEN_FILE)}. In another terminal:
export SOULCTL_CONFIG=${shellWord(Deno.env.get("SOULCTL_CONFIG") ?? "")}
batuta soulctl incarnation run demo converge -i text=Mine --dry-run
batuta soulctl incarnation history demo
batuta soulctl audit list
curl ${stage.first.url}/docs`);
  return await new Promise(() => {});
}

export async function runLab({ once }: { once?: true }): Promise<void> {
  const { listMissingPrograms, startServices } = await import("../../lab/services/services.ts");
  const missing = listMissingPrograms();
  if (missing.length > 0) {
    throw usageError(`The lab needs ${missing.join(", ")}. Install them with
  sudo apt-get install -y postgresql redis-server git
or, without root, in an environment of
  micromamba create -n soul -c conda-forge postgresql redis-server git`);
  }
  const stopped = new Promise<void>((resolve) => {
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
      Deno.addSignalListener(signal, resolve);
    }
  });
  Deno.env.set("NO_PROXY", "127.0.0.1");
  const stack = new AsyncDisposableStack();
  try {
    console.log("# Starting PostgreSQL, Redis, a small Vault and a Keeper");
    const folder = stack.adopt(
      await Deno.makeTempDir({ prefix: "keeper-lab-" }),
      (path) => Deno.remove(path, { recursive: true }),
    );
    const services = stack.adopt(await startServices(folder), (each) => each.close());
    const keeper = (kid: string) => LabKeeper.create(kid, folder, services);
    const [first, second] = [await keeper("keeper-1"), await keeper("keeper-2")];
    const stage = new LabProcesses(folder, services, stack, first, second);
    await Promise.race([stopped, runDemo(stage).then(() => once ? undefined : keepRunning(stage))]);
  } catch (error) {
    console.error(`batuta: ${formatError(error)}`);
    Deno.exitCode = 1;
  }
  await stack.disposeAsync();
  // Exit explicitly, because an interrupted demo may still be waiting.
  Deno.exit();
}
