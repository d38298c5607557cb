// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates `provider_data` against the provider's JSON Schema. Validation rules are synchronous,
 * so the validator is loaded in advance.
 *
 * @module
 */

import { codeOf } from "../../lib/base/errors.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import { MachineRequest, MachineRequestSet } from "../../resources/provider/machine_request.ts";

const TYPES = new Set<string>([MachineClass.type, MachineRequest.type, MachineRequestSet.type]);

let checker: typeof import("./json_schema.ts") | undefined;

/**
 * Caches the last result: hundreds of requests have the same data, and compiling a schema is slow.
 */
let last = { schema: "", data: "", faults: [] as readonly string[] };

/**
 * Starts loading the validator if a write of this type needs it. A server without providers never
 * loads it.
 */
export function prepareSchemas(state: StateView, type: string): Promise<void> | undefined {
  if (checker !== undefined || !TYPES.has(type) || state.snapshot(InfraProvider).length === 0) {
    return undefined;
  }
  return import("./json_schema.ts").then((loaded) => void (checker = loaded));
}

/** Returns the errors of validating the data against the schema. */
export function validateBySchema(schema: string, data: string): readonly string[] {
  if (checker === undefined || schema.trim() === "") return [];
  if (last.schema === schema && last.data === data) return last.faults;
  let faults: readonly string[] = ["it must be JSON or YAML of at most 256 KiB"];
  try {
    checker.readJsonOrYaml("data", data);
    // The user cannot fix an invalid schema, so it is ignored.
    faults = [];
    faults = checker.checkBySchema(schema, data).map(({ dataPath, cause }) =>
      `${dataPath || "it"} ${cause}`
    );
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
  }
  last = { schema, data, faults };
  return faults;
}
