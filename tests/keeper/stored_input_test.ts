// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests what an incarnation keeps for `converge`: references, and the input of a partial run. @module */

import assert from "node:assert/strict";
import {
  addHost,
  dumpRows,
  enrol,
  serviceFiles,
  soulDocument,
  startAgent,
  succeeds,
  untilOnline,
} from "./agents.ts";
import { stackTest } from "./harness.ts";
import { byRest } from "./operator.ts";
import { TIMINGS } from "./site.ts";

const TEXT = { type: "string" };
const WORD = { ...TEXT, secret: true, vault_scope: "secret/services/app/*" };
const REFERENCE = "vault:secret/services/app/db#word";

function filesOf(folder: string): Record<string, string> {
  const write = (content: string) => ({
    module: "core.file.present",
    params: { path: `${folder}/\${ soulprint.self.sid }`, content },
  });
  const users = {
    type: "array",
    items: { type: "object", properties: { name: TEXT, word: WORD } },
  };
  return serviceFiles({
    converge: {
      create: true,
      input: { release: { ...TEXT, default: "v1" }, word: { ...WORD, default: "none" }, users },
      tasks: [{ ...write("${ input.release } ${ input.word }"), tags: ["file"] }, {
        module: "core.noop.run",
        params: {},
      }],
    },
    rotate: {
      input: { word: WORD },
      state_changes: [{ set: "word", value: "${ input.word }" }],
      tasks: [write("rotated ${ input.word }")],
    },
  });
}

stackTest("the stored input of an incarnation", async (stack, t) => {
  const { fleet, url } = await stack.startKeeper("a", TIMINGS);
  const [admin, name] = [byRest(url, stack.token), "app"];
  const read = (sid: string) => Deno.readTextFileSync(`${stack.folder}/${sid}`).trim();
  const run = async (scenario: string, request: object = {}) =>
    await succeeds(
      stack,
      (await admin("incarnation.run", { name, scenario, ...request })).apply_id,
    );
  const store = (word: string) =>
    stack.services.vault.secrets.set("secret/services/app/db", { word });
  const openForm = async () =>
    (await admin("incarnation.scenarios", { name })).items.find((each: { name: string }) =>
      each.name === "converge"
    );
  await stack.register(name, filesOf(stack.folder));
  await addHost(stack, fleet, "a.test", ["web"]);
  const created = await admin("incarnation.create", { name, service: name, covens: ["web"] });
  await succeeds(stack, created.apply_id);

  await t.step("a reference that another scenario stores in the state stays one", async () => {
    store("MARKED-1");
    await run("rotate", { input: { word: REFERENCE } });
    for (const word of ["MARKED-2", "MARKED-3"]) {
      store(word);
      assert.equal((await admin("incarnation.check-drift", { name })).summary.drifted, 1);
      await run("converge");
      assert.equal(read("a.test"), `v1 ${word}`);
    }
    assert.deepEqual((await admin("incarnation.get", { name })).state, { word: REFERENCE });
    assert.equal((await openForm()).reusable_input.word, REFERENCE);
    await run("rotate", { input: { word: "MARKED-value" } });
    assert.deepEqual((await admin("incarnation.get", { name })).state, { word: "REDACTED" });
    await run("converge");
    assert.equal(read("a.test"), "v1 MARKED-value");
    assert.doesNotMatch(await dumpRows(stack), /MARKED/);
  });

  await t.step("a change with a version keeps a colleague's change, or is refused", async () => {
    await run("converge", { input: { users: [{ name: "ann", word: "MARKED-ann" }] } });
    const { input_version } = await openForm();
    const users = [{ name: "ann" }, { name: "bob", word: "MARKED-bob" }];
    await run("converge", { input: { users, word: "MARKED-colleague" } });
    await assert.rejects(
      run("converge", { input: { word: "MARKED-mine" }, input_version }),
      /conflict: Another user changed "word"/,
    );
    await run("converge", { input: { users: [{ name: "ann", word: REFERENCE }] }, input_version });
    assert.deepEqual((await openForm()).reusable_input.users, [
      { name: "ann", word: REFERENCE },
      { name: "bob", word: "REDACTED" },
    ]);
    assert.equal(read("a.test"), "v1 MARKED-colleague");
    await assert.rejects(run("converge", { input_version: "other" }), /version is not valid/);
  });

  await t.step("a run that skips only offline hosts stores its input, and names them", async () => {
    await enrol(stack, fleet, "b.test", ["web"]);
    await admin("incarnation.update-hosts", { name, mode: "append", hosts: [{ sid: "b.test" }] });
    await run("converge", { input: { release: "v2", word: "MARKED-4" }, skip_offline: true });
    const { status, status_details } = await admin("incarnation.get", { name });
    assert.deepEqual([status, status_details.skipped_hosts], ["drift", ["b.test"]]);
    for (const limit of [{ limit_hosts: ["a.test"] }, { tags: ["file"] }]) {
      await run("converge", { input: { release: "canary" }, skip_offline: true, ...limit });
    }
    startAgent(stack, soulDocument(stack, "b.test", [fleet.ports]));
    await untilOnline(fleet, "b.test");
    await run("converge");
    assert.deepEqual([read("a.test"), read("b.test")], ["v2 MARKED-4", "v2 MARKED-4"]);
    assert.equal((await admin("incarnation.get", { name })).status, "ready");
    assert.doesNotMatch(await dumpRows(stack), /MARKED/);
  });
});
