// SPDX-License-Identifier: AGPL-3.0-or-later

/** The API server's rules for annotations. @module */

import { asTree } from "../../adapters/kubernetes/objects.ts";
import { failure, type KubernetesReply } from "./messages.ts";

const KEY = /^(?:[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?\/)?[a-z0-9](?:[\w.-]{0,61}[a-z0-9])?$/i;
const MAX_BYTES = 256 * 1024;

/** The reply that refuses these annotations, if they are invalid. */
export function annotationError(annotations: unknown): KubernetesReply | undefined {
  let bytes = 0;
  for (const [key, value] of Object.entries(asTree(annotations))) {
    if (typeof value !== "string" && value !== null) {
      return failure(400, "BadRequest", `metadata.annotations: ${key} is not a string`);
    }
    if (!KEY.test(key)) return failure(422, "Invalid", `metadata.annotations: invalid key ${key}`);
    bytes += new TextEncoder().encode(key + (value ?? "")).length;
  }
  return bytes > MAX_BYTES ? failure(422, "Invalid", "metadata.annotations: Too long") : undefined;
}
