// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, notStrictEqual, ok, strictEqual } from "node:assert/strict";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { readDocuments } from "../../../resources/text/document.ts";
import { awkwardText, forSeeds } from "../fleet/testing.ts";
import { visible } from "../text/safe.ts";
import { commandOf, contentOf, findSecretPlaceholders, readableOf, toWire } from "./documents.ts";
import { creation, type Write } from "./steps.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";

Deno.test("commandOf() passes ctl the same resources as the page, also through the clipboard", async () => {
  const writes: Write[] = [];
  await forSeeds(60, (roll) =>
    writes.push(creation(ConfigPatch, `p${writes.length}`, {
      labels: { note: awkwardText(roll) },
      spec: { data: `# ${awkwardText(roll).replaceAll("\u2028", "")}\nEOF\n---\n` },
    })));
  const script = `batuta() { echo ---; cat; }\n${visible(commandOf(writes), { lines: true })}`;
  const { stdout } = await new Deno.Command("bash", { args: ["--restricted", "-c", script] })
    .output();
  deepStrictEqual(
    readDocuments(new TextDecoder().decode(stdout), "the command").map((
      { metadata, protoSpec },
    ) => [metadata.labels, protoSpec]),
    writes.map(({ after }) =>
      after && [after.metadata.labels, toWire(ConfigPatch, after).spec?.protoSpec]
    ),
  );
});

Deno.test("compressed content counts as a change, and gets no command that would empty it", () => {
  const [one, other] = [1, 2].map((byte) =>
    creation(ConfigPatch, "p", { spec: { compressedData: Uint8Array.of(byte) } })
  );
  ok(one?.after && other?.after);
  notStrictEqual(contentOf(one.after), contentOf(other.after));
  strictEqual(commandOf([one]), "");
});

Deno.test("commandOf() gives no command for a text that ctl would read differently", () => {
  strictEqual(commandOf([creation(ConfigPatch, "p", { spec: { data: "a\u2028b\n" } })]), "");
});

Deno.test("previews omit unset fields, but no line of a patch", () => {
  const write = creation(ConfigPatch, "p", { spec: { data: "a: null\nb: []\n" } });
  for (const text of [readableOf(ConfigPatch, write.after), commandOf([write])]) {
    ok(text.includes("        a: null\n        b: []\n") && !text.includes("compresseddata"), text);
  }
});

Deno.test("readableOf() keeps the lines of a patch that YAML would quote as one", () => {
  for (const first of ["\ufeffmachine:", "machine: ", "machine:\r", "machine: # $&\t🙂"]) {
    const { after } = creation(ConfigPatch, "p", { spec: { data: `${first}\n  a: b\n` } });
    ok(readableOf(ConfigPatch, after).includes(`|\n        ${first}\n          a: b\n`), first);
  }
});

Deno.test("findSecretPlaceholders() finds values copied from a redacted configuration", () => {
  const patch = (data: string) => creation(ConfigPatch, "p", { spec: { data } });
  for (
    const data of ["password: '******'", '{"key":"******"}', "url: a?jointoken=%2A%2A%2A%2A%2A%2A"]
  ) {
    const write = patch(data);
    strictEqual(findSecretPlaceholders(write).length, 1, data);
    ok(write.after);
    deepStrictEqual(findSecretPlaceholders({ ...write, before: write.after }), []);
  }
  deepStrictEqual(
    findSecretPlaceholders(patch("# ******\n# key: '******'\nbanner: '*********'")),
    [],
  );
});

Deno.test("readableOf() gives the date of a timestamp", () => {
  const { after } = creation(ClusterMaintenance, "one", {
    spec: { openUntil: { seconds: 1799100218n } },
  });
  match(readableOf(ClusterMaintenance, after), /seconds: 1799100218 # 2027-01-04T22:03:38Z/);
});
