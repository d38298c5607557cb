// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Waits for the finalizers of a resource to be removed, between its teardown and its deletion.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import type { Ref } from "../resource.ts";
import { describeRef } from "./rules.ts";
import type { StateEvent } from "./state.ts";

/** Follows the watch of a resource until it has no finalizers or is gone. */
export async function waitForFinalizers(
  ref: Ref,
  watch: AsyncIterable<readonly StateEvent[]>,
): Promise<void> {
  for await (const events of watch) {
    for (const { type, resource, error } of events) {
      if (type === "destroyed") return;
      if (type === "errored") {
        throw new CodedError("unavailable", error ?? "The resource watch failed");
      }
      if (resource.metadata.finalizers.length === 0) return;
    }
  }
  throw new CodedError(
    "cancelled",
    `Cannot wait for the finalizers of ${
      describeRef(ref)
    }: the request was cancelled or the state was closed`,
  );
}
