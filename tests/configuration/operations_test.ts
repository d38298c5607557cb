// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Patches, validates, redacts and compares configurations with Talos's own library and with ours.
 */

import assert from "node:assert/strict";
import { parseAllDocuments } from "yaml";
import { CodedError } from "../../lib/base/errors.ts";
import { type Operation, runOperation } from "../../talos/config/operation.ts";
import { WITH_FULL_TIER } from "../support/full_tier.ts";
import { type Answer, askMachinery, buildMachinery, makeTalosBundle } from "./machinery.ts";
import { JSON_PATCHES, MERGED } from "./operation_patches.ts";

const BASES = [
  { contract: "v1.2", machineType: "controlplane", mode: "metal", strict: false },
  { contract: "v1.6", machineType: "worker", mode: "container", strict: false },
  { contract: "v1.11", machineType: "controlplane", mode: "metal", strict: true },
  { contract: "v1.12", machineType: "worker", mode: "cloud", strict: true },
  { contract: "v1.13", machineType: "controlplane", mode: "metal", strict: false },
  { contract: "v1.14", machineType: "controlplane", mode: "metal", strict: false },
  { contract: "v1.15", machineType: "controlplane", mode: "metal", strict: false },
  { contract: "v1.15", machineType: "worker", mode: "metal", strict: true },
] as const;

const PATCHES = [...MERGED, ...JSON_PATCHES];

const { program, reason } = await buildMachinery();
const NOTE = program === undefined ? ` (skipped: ${reason})` : "";

/** Our answer in the form of the library's. */
async function answer(input: Omit<Operation, "op">, patch: string): Promise<Answer> {
  const run = async (op: Operation["op"]) =>
    (await runOperation({ ...input, op, patchFiles: ["patch"] }, () => patch)).stdout;
  try {
    const { warnings, text } = JSON.parse(await run("validate"));
    return {
      generated: await run("patch"),
      redacted: await run("redact"),
      diff: await run("diff"),
      warnings,
      validationError: text,
    };
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    return { generateError: error.message };
  }
}

/** The parts of a result that must match. Error texts differ between the two YAML parsers. */
function essence(given: Answer, patch: string): object {
  const { generated, redacted, diff = "", warnings = [], validationError } = given;
  if (generated === undefined) return { isRefused: true };
  const texts = JSON_PATCHES.includes(patch)
    ? { values: [...parseAllDocuments(generated)].map((document) => document.toJS()) }
    : { generated, redacted, diff };
  return { ...texts, warnings, validationError };
}

for (const { contract, machineType, mode, strict } of BASES.slice(WITH_FULL_TIER ? 0 : -3)) {
  Deno.test({
    name: `operations on a ${machineType} of ${contract} give what Talos's library gives${NOTE}`,
    ignore: program === undefined,
    async fn() {
      if (program === undefined) return;
      const bundle = await makeTalosBundle(program, contract);
      const { stdout: base } = await runOperation({
        op: "generate",
        bundleFile: "bundle",
        clusterName: "edge",
        endpoint: "https://[2001:db8::1]:6443",
        kubernetesVersion: "1.34.1",
        contract,
        machineType,
        options: { installDisk: "/dev/vda", installImage: "images.example.org/installer:1" },
      }, () => bundle);
      const input = { base, mode, strict };
      const questions = PATCHES.map((patch) => ({ ...input, config: "", patches: [patch] }));
      const theirs = await askMachinery(program, questions);
      const differences: string[] = [];
      for (const [i, patch] of PATCHES.entries()) {
        const ours = essence(await answer(input, patch), patch);
        try {
          assert.deepEqual(ours, essence(theirs[i] ?? {}, patch));
        } catch (error) {
          const lines = String(error).split("\n").filter((line) => /^[-+] {2}/.test(line));
          differences.push([JSON.stringify(patch), ...lines.slice(0, 10)].join("\n"));
        }
      }
      assert.ok(differences.length === 0, `+ ours, - theirs\n${differences.join("\n")}`);
      assert.ok(theirs.filter(({ diff }) => diff !== undefined).length > PATCHES.length / 2);
    },
  });
}
