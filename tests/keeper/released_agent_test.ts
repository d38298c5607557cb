// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Checks out each release since 0.2.0 from git, and runs its agent against this Keeper. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { writeCredentials } from "../../cli/soulctl/credentials.ts";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { ROOT } from "../../scripts/tree.ts";
import { registerHost } from "../../soulstack/keeper/hosts/registry.ts";
import { programOf, RELEASES, releaseTest } from "../state/release.ts";
import { runProgram } from "../support/run_program.ts";
import { ADMIN, readFolder, serviceFiles, soulDocument, untilOnline } from "./agents.ts";
import { startStack } from "./harness.ts";
import { soulctlIn } from "./operator.ts";
import { startProcess } from "./processes.ts";
import { TIMINGS } from "./site.ts";

for (const [version, commit] of Object.entries(RELEASES).slice(1)) {
  await releaseTest(commit, (source, t) => checkAgent(t, version, source), "the agent");
}

async function checkAgent(t: Deno.TestContext, version: string, source: string): Promise<void> {
  const missing = listMissingPrograms().join(", ");
  if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
  await using stack = await startStack();
  const [{ folder }, sid] = [stack, "old.test"];
  const { fleet, url } = await stack.startKeeper("a", TIMINGS);
  const [credentials, config] = [`${folder}/credentials.yaml`, `${folder}/soul.yml`];
  writeCredentials(credentials, { keeper_url: url, archon_jwt: stack.token });
  Deno.writeTextFileSync(config, soulDocument(stack, sid, [fleet.ports]));
  const soulctl = (words: string, code = 0) => soulctlIn(credentials, words.split(" "), code);
  const soul = (verb: string) => [...programOf(source).slice(1), "soul", verb, "--config", config];
  const host = await registerHost(fleet, ADMIN, { sid, covens: ["old"], transport: "agent" });
  const env = { SOUL_BOOTSTRAP_TOKEN: host.bootstrap_token ?? "" };
  await runProgram(Deno.execPath(), soul("init"), { env });
  startProcess(stack, [Deno.execPath(), ...soul("run")]);
  await untilOnline(fleet, sid);

  await t.step("it applies a service, finds its drift and repairs it", async () => {
    await stack.register("hello", readFolder(join(ROOT, "docs/examples/hello")));
    const input = `-i root=${folder}/site -i title=Shop -i password=MARKED-333`;
    await soulctl(`incarnation create hello --service hello --coven old ${input} --wait`);
    await soulctl("incarnation check-drift hello");
    Deno.removeSync(`${folder}/site/private/password`);
    await soulctl("incarnation check-drift hello", 3);
    await soulctl("incarnation run hello converge --reuse-input --wait");
    assert.match(Deno.readTextFileSync(`${folder}/site/private/password`), /MARKED-333/);
  });

  await t.step("it runs an ad-hoc command, and the list shows its version", async () => {
    assert.ok((await soulctl("souls list")).includes(version));
    assert.match(await soulctl(`exec --host ${sid} -- expr 4700 + 11`), /\b4711\b/);
  });

  await t.step("it receives a small file, and a large one from 0.6.0 on", async () => {
    const tasks = ["small", "large"].map((name) => ({
      module: "core.file.copied",
      params: { source: `files/${name}`, path: `${folder}/copy-${name}` },
    }));
    const files = { "files/small": "small", "files/large": "x".repeat(6 << 20) };
    await stack.register("copy", { ...serviceFiles({ copy: { tasks } }), ...files });
    await soulctl("incarnation create copy --service copy --coven old");
    Deno.writeTextFileSync(`${folder}/copy-large`, "old");
    const isTooOld = /^0\.[2-5]\./.test(version);
    const output = await soulctl("incarnation run copy copy --wait", isTooOld ? 1 : 0);
    if (isTooOld) assert.match(output, /too old for copies of more than 5 MiB: upgrade/);
    assert.equal(Deno.readTextFileSync(`${folder}/copy-small`), "small");
    assert.ok(
      Deno.readTextFileSync(`${folder}/copy-large`) === (isTooOld ? "old" : files["files/large"]),
    );
  });

  if (version !== "0.2.0") return;
  await t.step("a task that needs a newer agent says so", async () => {
    await stack.register(
      "app",
      serviceFiles({
        converge: { tasks: [{ module: "core.cmd.shell", params: { cmd: ":", read_only: true } }] },
        restart: { tasks: [{ module: "core.agent.restarted", params: {} }] },
      }),
    );
    await soulctl("incarnation create app --service app --coven old");
    assert.match(await soulctl("incarnation check-drift app", 1), /too old for .*"read_only"/);
    assert.match(
      await soulctl("incarnation run app restart --wait", 1),
      /too old for core.agent.restarted/,
    );
  });
}
