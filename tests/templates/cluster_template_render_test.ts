// SPDX-License-Identifier: AGPL-3.0-or-later

// Renders cluster templates with the unmodified omnictl and with Batuta: the resources are equal.

import { fromBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { join } from "node:path";
import { SEED } from "../../lib/base/testing_seed.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { readDocuments } from "../../resources/text/document.ts";
import { findClientModule } from "../../lib/lang/zstd/testing.ts";
import { typeOf } from "../../resources/templates/existing.ts";
import { faultsOf } from "../../resources/templates/faults.ts";
import { loadTemplate } from "../../resources/templates/load.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { Chance } from "../simulation/chance.ts";
import { ClusterTemplateWriter } from "./random_cluster_template.ts";
import { buildGoProgram } from "../support/go_program.ts";

const COUNT = 15;

const { program = "", reason } = await buildGoProgram("omnictl");
const skipped = reason === undefined ? "" : ` (skipped: ${reason})`;

function contentOf({ metadata, protoSpec }: ResourceDraft): unknown {
  const { namespace, type, id, labels, annotations } = metadata;
  const spec = fromBinary(typeOf(metadata).schema, protoSpec);
  return { namespace, type, id, labels: { ...labels }, annotations: { ...annotations }, spec };
}

/** Renders a template with both clients. Returns whether they accept it. */
async function compare(directory: string, name: string, context: string): Promise<boolean> {
  const file = join(directory, name);
  const { success, stdout, stderr } = await new Deno.Command(program, {
    args: ["cluster", "template", "render", "-f", file],
  }).output();
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  const readFile = (path: string) =>
    Deno.readFile(join(directory, path)).then((bytes) => decoder.decode(bytes), (cause) => {
      throw new CodedError("notFound", `Cannot read "${path}"`, { cause });
    });
  const ours = await loadTemplate({ file, text: await readFile(name), readFile }).catch((error) => {
    ok(!success && faultsOf(error).length > 0, `${context}\n${error}`);
  });
  if (ours === undefined) return false;
  ok(success, `${context}\n${decoder.decode(stderr)}`);
  const theirs = readDocuments(decoder.decode(stdout), "omnictl");
  strictEqual(ours.resources.length, theirs.length, context);
  for (const [index, resource] of ours.resources.entries()) {
    deepStrictEqual(contentOf(resource), theirs[index] && contentOf(theirs[index]));
  }
  return true;
}

Deno.test({
  name: `the test templates of the Omni client render as in omnictl, or fail as there${skipped}`,
  ignore: skipped !== "",
  async fn() {
    const root = join(await findClientModule() ?? "", "pkg/template");
    const results: boolean[] = [];
    for (const folder of ["testdata", "operations/testdata/export"]) {
      for (const { name } of Deno.readDirSync(join(root, folder))) {
        if (!name.endsWith(".yaml") || name.endsWith("-resources.yaml")) continue;
        results.push(await compare(join(root, folder), name, name));
      }
    }
    deepStrictEqual([results.filter(Boolean).length, results.length], [10, 21]);
  },
});

Deno.test({
  name: `random cluster templates render as in omnictl${skipped}`,
  ignore: skipped !== "",
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const directory = await Deno.makeTempDir();
    cleanup.defer(() => Deno.remove(directory, { recursive: true }));
    const chance = new Chance(SEED);
    for (let round = 0; round < COUNT; round++) {
      const { text, files } = new ClusterTemplateWriter(chance).write();
      for (const [name, content] of Object.entries({ ...files, "template.yaml": text })) {
        await Deno.writeTextFile(join(directory, name), content);
      }
      ok(await compare(directory, "template.yaml", text), text);
    }
  },
});
