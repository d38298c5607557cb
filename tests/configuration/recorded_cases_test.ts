// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

/**
 * Runs every recorded case as the command line would run it.
 */

import assert from "node:assert/strict";
import { parseAllDocuments } from "yaml";
import { CodedError } from "../../lib/base/errors.ts";
import { checkUserPatch, sanitizeUserPatch } from "../../talos/config/patch/forbidden.ts";
import { parseOperation, runOperation } from "../../talos/config/operation.ts";
import { type Recording, recordingTest } from "../../lib/base/testing_recordings.ts";

interface Expectation {
  readonly compare?: "bytes" | "value";
  readonly errorMatch?: "exact" | "refused";
}

async function checkCase(cases: Recording, folder: string): Promise<void> {
  const read = (name: string) => cases.read(`${folder}/${name}`);
  const text = read("input.json");
  const { compare, errorMatch }: Expectation = JSON.parse(text);
  const { stdout, error } = await run(text, read);
  const has = (name: string) => cases.has(`${folder}/${name}`);
  if (has("expected_error.txt")) {
    assert.ok(error !== undefined);
    if (errorMatch === "exact") assert.equal(`${error}\n`, read("expected_error.txt"));
  } else assert.equal(error, undefined);
  if (has("expected.yaml")) {
    if (compare === "value") assert.deepEqual(values(stdout), values(read("expected.yaml")));
    else assert.equal(stdout, read("expected.yaml"));
  }
  if (has("expected.diff")) assert.equal(stdout, read("expected.diff"));
  if (has("expected_profile.json")) assert.equal(stdout, read("expected_profile.json"));
  if (has("expected_validation.json") && errorMatch !== "refused") {
    assert.equal(stdout, read("expected_validation.json"));
  }
}

async function run(text: string, read: (name: string) => string) {
  try {
    return await runOperation(parseOperation(text), read);
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    return { stdout: "", error: error.message };
  }
}

function values(yaml: string): unknown[] {
  const documents = parseAllDocuments(yaml);
  return Array.isArray(documents) ? documents.map((document) => document.toJS()) : [];
}

interface LegacyCase {
  readonly name: string;
  readonly contract: string;
  readonly patch: string;
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
}

const SCHEMATIC = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba";

async function checkLegacyPatches({ read }: Recording): Promise<void> {
  const cases: LegacyCase[] = JSON.parse(read("cases_legacy_patches.json"));
  for (const { name, contract, patch, errors, warnings } of cases) {
    const isNew = contract === "v1.14";
    const operation = {
      op: "validate",
      talosVersion: "v1.14.1",
      bundleFile: isNew ? "c114" : "c113",
      clusterName: "alpha",
      endpoint: "https://[fdae:41e4:649b:9303::1]:10000",
      kubernetesVersion: "1.33.1",
      contract,
      machineType: "controlplane",
      mode: "metal",
      options: {
        installImage: `factory.example.org/metal-installer/${SCHEMATIC}:${contract}.2`,
        installDisk: "/dev/sda",
        kubePrismPort: 7445,
        ...(isNew ? { skipUnattendedInstallConfig: true } : {}),
      },
      patchFiles: ["patch"],
    };
    const { stdout } = await run(
      JSON.stringify(operation),
      (file) => file === "patch" ? patch : read(`bundles/${file}.yaml`),
    );
    const report: LegacyCase = JSON.parse(stdout);
    assert.deepEqual([report.errors, report.warnings], [errors, warnings], name);
  }
}

interface ForbiddenCase {
  readonly name: string;
  readonly patch: string;
  readonly ok: boolean;
  readonly error?: string;
  readonly sanitized?: string | null;
  readonly sanitizeError?: string;
}

function checkForbidden({ read }: Recording): void {
  const cases: ForbiddenCase[] = JSON.parse(read("cases_forbidden.json"));
  for (const { name, patch, ok, error, sanitized, sanitizeError } of cases) {
    if (ok) assert.doesNotThrow(() => checkUserPatch(patch), name);
    else assert.throws(() => checkUserPatch(patch), { message: error }, name);
    if (sanitizeError === undefined) {
      assert.equal(sanitizeUserPatch(patch), sanitized ?? "", name);
    } else assert.throws(() => sanitizeUserPatch(patch), { message: sanitizeError }, name);
  }
}

/** These record faults that Talos 1.14.5 and 1.14.6 have fixed. */
const FIXED_IN_TALOS = ["gen-1.14-aescbc-bundle", "merge-1.14-volumes"];

recordingTest("configurations are those of Talos 1.14", "data/talos-cases", async (cases, t) => {
  for (const folder of cases.list("").filter((name) => cases.has(`${name}/input.json`))) {
    if (FIXED_IN_TALOS.includes(folder)) continue;
    await t.step(folder, () => checkCase(cases, folder));
  }
  await t.step("legacy patches", () => checkLegacyPatches(cases));
  await t.step("forbidden patches", () => checkForbidden(cases));
});
