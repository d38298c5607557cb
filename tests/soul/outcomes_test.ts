// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Checks what `soulctl apply` remembers about secrets, and what its summary says about hosts. @module */

import assert from "node:assert/strict";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { BATUTA } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";

function openService(scenarios: Readonly<Record<string, object>>) {
  const folder = openFolder();
  const cwd = folder.at(".");
  writeFiles(cwd, {
    "hosts.ini": "web[1:2] ansible_connection=local",
    "secrets.yaml": "secret/db: {user: shop}",
    "app/service.yml": "{name: app, state_schema_version: 1, state_schema: {type: object}}",
    ...Object.fromEntries(
      Object.entries(scenarios).map((
        [name, body],
      ) => [`app/scenario/${name}/main.yml`, JSON.stringify({ name, ...body })]),
    ),
  });
  const env = { ...Deno.env.toObject(), SOUL_PLUGIN_CACHE: folder.at("cache") };
  const apply = (words: string) =>
    runProgram([...BATUTA, "soulctl", "apply", "app", "--state=state.json", ...words.split(" ")], {
      cwd,
      env,
    });
  return { ...folder, apply };
}

Deno.test("a later run knows which fields of the state file are secret", async () => {
  const write = (name: string) => ({
    module: "core.file.present",
    params: { path: `\${ input.root }/${name}`, content: `\${ state.${name} }` },
  });
  using service = openService({
    create: {
      create: true,
      tasks: [],
      state_changes: [{ set: "user", value: "vault:secret/db#user" }, {
        set: "site",
        value: "shop",
      }],
    },
    write: { input: { root: { type: "string" } }, tasks: [write("user"), write("site")] },
  });
  for (const words of ["create --secrets secrets.yaml", `write -i root=${service.at(".")}`]) {
    const { code, stdout, stderr } = await service.apply(words);
    assert.equal(code, 0, stdout + stderr);
    assert.doesNotMatch(stdout, /shop/);
  }
  assert.equal(await service.sh("stat -c %a user site"), "600\n644");
});

Deno.test("the summary calls no host ok that was not reached, or could not be checked", async () => {
  const rolling = { serial: 1, block: [{ module: "core.exec.run", params: { cmd: "false" } }] };
  using service = openService({
    first: { create: true, tasks: [rolling] },
    later: { create: true, tasks: [{ module: "core.noop.run", params: {} }, rolling] },
  });
  const summaryOf = async (words: string) =>
    /^Hosts: (.*)/m.exec((await service.apply(`${words} -I hosts.ini`)).stdout)?.[1];
  assert.equal(await summaryOf("first --dry-run"), "2 cannot tell");
  assert.equal(await summaryOf("first"), "1 failed, 1 not started");
  await service.sh("rm state.json");
  assert.equal(await summaryOf("later"), "1 failed, 1 stopped");
});
