// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates the configuration of a machine, byte for byte as Talos's own generator prints it
 * without comments.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { generateDocuments } from "./documents.ts";
import { checkInput, type GenerateInput } from "./input.ts";
import { generateV1alpha1 } from "./v1alpha1.ts";
import { joinDocuments, writeYaml, type YamlValue } from "../../../lib/lang/yaml/write.ts";

/**
 * Generates a configuration as text.
 *
 * @throws CodedError `invalidArgument` for an unknown machine type, endpoint or version.
 */
export function generateConfig(input: GenerateInput): string {
  return joinDocuments(generateDocumentValues(input).map((document) => writeYaml(document)));
}

/** Generates the documents of a configuration as values, in output order. */
function generateDocumentValues(input: GenerateInput): YamlValue[] {
  if (input.machineType !== "controlplane" && input.machineType !== "worker") {
    // The type may come from a file, where the compiler cannot check it.
    throw new CodedError("invalidArgument", `invalid machine type: "${input.machineType}"`);
  }
  const plain = { ...input, kubernetesVersion: input.kubernetesVersion.replace(/^v/, "") };
  checkInput(plain);
  return [generateV1alpha1(plain), ...generateDocuments(plain)];
}
