// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests which files a git source reads, and that a file it no longer reads is no silent deletion.

import { deepEqual, equal, match, rejects } from "node:assert/strict";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { startSourceFleet, templateOf } from "./testing_fleet.ts";

const CLASS = "metadata: {type: MachineClasses.omni.sidero.dev, id: x}\nspec: {matchlabels: [x]}\n";

Deno.test("a source ignores unrelated YAML, but no broken definition", async () => {
  await using fleet = await startSourceFleet();
  const unrelated = {
    "chart/db.yaml":
      "{{- if .Values.db }}\napiVersion: postgresql.cnpg.io/v1\nkind: Cluster\n{{- end }}\n",
    "chart/latin1.yaml": Uint8Array.of(35, 0xe9, 10),
    "chart/values.yaml": "metadata: {id: 7}\nreplicas: 1\n",
  };
  equal(await fleet.push(unrelated), "Synced");
  deepEqual(fleet.status().ignored.map(({ file }) => file), ["chart/db.yaml", "chart/latin1.yaml"]);
  const broken = {
    "new.yaml": "kind: Cluster\nname: [d\n",
    "x.yaml": `${CLASS}]`,
    "a.yaml": "{{ a",
  };
  equal(await fleet.push(broken), "GitCommitInvalid");
  deepEqual(fleet.status().errors.map(({ file }) => file), ["a.yaml", "new.yaml", "x.yaml"]);
});

Deno.test("patterns select files as in .gitignore, relative to the path", async () => {
  await using fleet = await startSourceFleet();
  const broken = "kind: Cluster\n";
  await fleet.push({
    ...{
      "a.yaml": null,
      "b.yaml": null,
      "c.yaml": null,
      "x/old/d.yaml": broken,
      "x/y/old/e.yaml": broken,
    },
    ...{
      "x/a.yaml": templateOf("a"),
      "x/y/b.yaml": templateOf("b"),
      "x/y/c.yaml": templateOf("c"),
    },
  });
  const results: [object, string[]][] = [
    [{ exclude: ["old"] }, []],
    [{ exclude: ["./old/"] }, ["x/y/old/e.yaml"]],
    [{ exclude: [" y\\old ,, d.yaml\r\n"] }, []],
    [{ include: ["/*.yaml", "y/*.yaml"] }, []],
    [{ include: ["y/", "a.yaml"], exclude: ["**/old/*", "!e.yaml"] }, ["x/y/old/e.yaml"]],
  ];
  for (const [patterns, files] of results) {
    equal(
      await fleet.configure({ path: "x", ...patterns }),
      files.length ? "GitCommitInvalid" : "Synced",
    );
    deepEqual([...new Set(fleet.status().errors.map(({ file }) => file))], files);
  }
  await rejects(fleet.configure({ include: ["*.{yaml,yml}"] }), /without braces/);
});

Deno.test("a template that is excluded, or moved and broken, is deleted only on confirmation", async () => {
  await using fleet = await startSourceFleet({ allowDestructive: true, exclude: ["archive"] });
  const expectHeld = (result: string, pattern: RegExp): void => {
    equal(result, "GitConfirmationRequired");
    match(fleet.status().destructive.join(), pattern);
    equal(peekResource(fleet.state, Cluster, "a")?.metadata.phase, "running");
  };
  expectHeld(await fleet.configure({ exclude: ["a.*"] }), /a.yaml still exists/);
  expectHeld(await fleet.configure({ path: "b.yaml" }), /a.yaml still exists/);
  equal(await fleet.configure({}), "Synced");
  expectHeld(
    await fleet.push({ "a.yaml": null, "archive/z.yaml": templateOf("a") }),
    /excluded file archive\/z.yaml/,
  );
  expectHeld(
    await fleet.push({ "archive/z.yaml": null, "z.yaml": "knd: Cluster\nname: a\n]" }),
    /invalid file z.yaml/,
  );
  equal(await fleet.push({ "z.yaml": "{{ unrelated" }), "Synced");
  equal(peekResource(fleet.state, Cluster, "a"), undefined);
});

Deno.test("a template that is renamed and encrypted is deleted only on confirmation", async () => {
  await using fleet = await startSourceFleet({ allowDestructive: true, exclude: ["archive"] });
  const value = "ENC[AES256_GCM,data:YQ==,iv:YQ==,tag:YQ==,type:str]";
  const encrypted = `kind: ${value}\nname: ${value}\nsops:\n  mac: ${value}\n`;
  equal(await fleet.push({ "secret.yaml": `apiVersion: ${value}\n${encrypted}` }), "Synced");
  equal(await fleet.push({ "a.yaml": null, "a.sops.yaml": encrypted }), "GitConfirmationRequired");
  match(fleet.status().destructive.join(), /encrypted file a.sops.yaml/);
  deepEqual(fleet.status().ignored.map(({ file }) => file), ["a.sops.yaml"]);
  equal(
    await fleet.push({ "a.sops.yaml": null, "archive/a.yaml": encrypted }),
    "GitConfirmationRequired",
  );
  equal(peekResource(fleet.state, Cluster, "a")?.metadata.phase, "running");
  equal(await fleet.push({ "archive/a.yaml": null }), "Synced");
});
