// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { join } from "node:path";
import { ROOT } from "../../scripts/tree.ts";
import { dumpRows, readFolder, serviceFiles, succeeds } from "./agents.ts";
import { stackTest } from "./harness.ts";
import type { Reply } from "./operator.ts";
import { startKeeperPair } from "./site.ts";

function filesIn(folder: string): Record<string, string> {
  const input = {
    port: { type: "integer", default: 80 },
    word: { type: "string", required: true, secret: true },
    users: {
      type: "array",
      required: true,
      items: { type: "object", properties: { name: { type: "string" } } },
    },
    reads: { type: "boolean", default: true },
  };
  const converge = {
    input,
    state_changes: [{ set: "users", value: "${ input.users.map(user, user.name) }" }],
    tasks: [{
      module: "core.exec.run",
      register: "version",
      changed_when: false,
      params: { cmd: "echo", args: ["10.11"], read_only: "${ input.reads }" },
    }, {
      module: "core.file.present",
      params: {
        path: `${folder}/conf`,
        content: "${ input.port } ${ input.word } ${ register.version.stdout }",
      },
    }],
  };
  return serviceFiles({
    // With input, a scenario of this name needs no "create: true".
    create: converge,
    converge,
    idle: { tasks: [] },
    fail: { tasks: [{ module: "core.noop.run", params: {}, failed_when: true }] },
  });
}

stackTest("a drift check is clean, drifted or unchecked", async (stack, t) => {
  const { admin, soulctl, folder, register, first } = await startKeeperPair(stack);
  const name = "app";
  const readStatus = async () => {
    const { status, drift_check } = await admin("incarnation.get", { name });
    return `${status} ${drift_check}`;
  };
  const check = (code: number, flags = "") =>
    soulctl(`batch start --check-drift --incarnation app --wait${flags}`, code);
  await register(name, filesIn(folder));
  const input = { port: 8443, word: "MARKED-1", users: [{ name: "ada" }] };
  const created = await admin("incarnation.create", {
    name,
    service: name,
    covens: ["dev"],
    input,
  });
  await succeeds(stack, created.apply_id);

  await t.step(
    "it has the input of create, with its secret, and runs read-only commands",
    async () => {
      assert.equal(await readStatus(), "ready null");
      assert.match(await check(0), /^clean +app[^]*: clean \(1 clean\)/);
      assert.equal(await readStatus(), "ready clean");
    },
  );

  await t.step(
    "a task that cannot be examined shows in the job, the list and the metric",
    async () => {
      assert.match(await check(4, " -i reads=false"), /^unchecked app.*\n.*cannot be checked: 1/);
      assert.match(await soulctl("batch list"), /drift +succeeded +unchecked/);
      assert.match(await soulctl("incarnation list --drift-check unchecked"), /^app .*unchecked/m);
      assert.match(
        await first.fleet.metrics.metrics(),
        /^keeper_incarnation_drift_checks\{status="unchecked"\} 1$/m,
      );
    },
  );

  await t.step("drift outlasts other runs, a lock and an incomplete check", async () => {
    Deno.writeTextFileSync(`${folder}/conf`, "by hand");
    await check(3);
    await soulctl("incarnation run app idle --wait");
    assert.equal(await readStatus(), "drift drifted");
    await soulctl("incarnation run app fail --wait", 1);
    assert.equal((await admin("incarnation.unlock", { name, reason: "seen" })).status, "drift");
    await check(4, " -i reads=false");
    assert.equal(await readStatus(), "drift unchecked");
    await check(3);
  });

  await t.step("a repair reuses the input, and later checks have that of the repair", async () => {
    await assert.rejects(soulctl("incarnation run app create"), /The input is not valid.*word/s);
    await soulctl("incarnation run app converge -i word=MARKED-2 --wait");
    assert.equal(Deno.readTextFileSync(`${folder}/conf`), "8443 MARKED-2 10.11\n");
    assert.equal(await readStatus(), "ready null");
    await check(0);
    assert.deepEqual((await admin("incarnation.scenarios", { name })).reusable_input, {
      ...input,
      word: "REDACTED",
    });
    assert.doesNotMatch(await dumpRows(stack), /MARKED/);
  });

  await t.step("a second run of the create scenario repairs drift and sets the input", async () => {
    Deno.writeTextFileSync(`${folder}/conf`, "by hand");
    await check(3);
    await soulctl("incarnation run app create --reuse-input -i port=8444 --wait");
    assert.equal(await readStatus(), "ready null");
    await check(0);
  });

  await t.step("a job skips a service without converge, but not a check that fails", async () => {
    const all = "batch start --check-drift --all --wait";
    await register("a-bare", serviceFiles({}, { name: "a-bare" }));
    await admin("incarnation.create", { name: "a-bare", service: "a-bare" });
    const readCheck = async () => (await admin("incarnation.get", { name: "a-bare" })).drift_check;
    assert.match(await soulctl(all), /^skipped +a-bare[^]*: clean/m);
    assert.equal(await readCheck(), null);
    await assert.rejects(soulctl("batch start --check-drift --service a-bare"), /"converge"/);
    await admin("incarnation.destroy", { name: "a-bare", allow_destroy: true });
    const converge = { input: { word: { type: "string", required: true } }, tasks: [] };
    await register("needy", serviceFiles({ converge }, { name: "needy" }));
    await admin("incarnation.create", { name: "needy", service: "needy" });
    await soulctl(all, 1);
    assert.equal((await admin("incarnation.get", { name: "needy" })).drift_check, "unchecked");
    const [{ kind }] = (await admin("service.scenarios", { name })).items.filter((each: Reply) =>
      each.name === "create"
    );
    assert.equal(kind, "create");
    assert.ok((await admin("run.list", { q: "Drift" })).total > 0);
  });

  await t.step("an example service is checked without further input", async () => {
    await register("hello", readFolder(join(ROOT, "docs/examples/hello")));
    const given = `-i root=${folder}/site -i title=Shop -i password=MARKED-333`;
    await soulctl(`incarnation create hello --service hello --coven dev ${given} --wait`);
    await soulctl("incarnation check-drift hello");
    Deno.removeSync(`${folder}/site/private/password`);
    assert.match(await soulctl("incarnation check-drift hello", 3), /run hello converge$/m);
  });
});
