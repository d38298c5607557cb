// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates configurations with Talos's own library and with ours: both accept one, or both refuse it. */

import assert from "node:assert/strict";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { caseCount, SEED } from "../../lib/base/testing_seed.ts";
import { SCHEMA_VERSION } from "../../talos/config/schema/schema.ts";
import { BY_RELEASE, REFUSED } from "../../talos/config/validate/testing_cases.ts";
import { configOf, SAMPLES } from "../../talos/config/validate/testing_samples.ts";
import { validateConfig } from "../../talos/config/validate/validate.ts";
import { askMachinery, buildMachinery } from "./machinery.ts";
import { mutate } from "./mutations.ts";

const { program, reason } = await buildMachinery();
const NOTE = program === undefined ? ` (skipped: ${reason})` : "";

function listConfigs(): string[] {
  const random = seededRandom(SEED);
  const samples = SAMPLES.map(configOf);
  const mutated = samples.flatMap((config) =>
    Array.from(
      { length: caseCount(15, 300) },
      () => mutate(random, config, samples[Math.floor(random() * samples.length)] ?? ""),
    )
  );
  const cases = [...REFUSED, ...BY_RELEASE].map(([documents]) => configOf(documents));
  return [...new Set([...samples, ...cases, ...mutated])];
}

Deno.test({
  name: `validateConfig() accepts the same documents of every kind as Talos's library${NOTE}`,
  ignore: program === undefined,
  async fn() {
    if (program === undefined) return;
    const configs = listConfigs();
    const answers = await askMachinery(program, configs.map((config) => ({ config })));
    const differences = configs.flatMap((config, at) => {
      const { loadError, validationError, warnings = [] } = answers[at] ?? {};
      const theirs = loadError ?? validationError;
      const ours = validateConfig(config, {
        mode: "metal",
        strict: true,
        talosVersion: SCHEMA_VERSION,
      });
      const isRefused = ours.some(({ severity }) => severity === "error");
      const agrees = theirs === undefined
        ? !isRefused && ours.length === warnings.length
        : isRefused;
      return agrees
        ? []
        : [{ config, theirs: theirs ?? warnings, ours: ours.map(({ message }) => message) }];
    });
    assert.deepEqual(differences.slice(0, 5), [], `BATUTA_SEED=${SEED}`);
  },
});
