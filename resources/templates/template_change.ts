// SPDX-License-Identifier: AGPL-3.0-or-later

/** One write of a template sync. @module */

import type { Metadata } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { keyOf } from "./existing.ts";
import type { Location } from "./faults.ts";

/** One write of a sync. */
export interface TemplateChange {
  readonly verb: "create" | "update" | "delete";
  /** An update has the version that it replaces, or 0 to replace any version. */
  readonly resource: ResourceDraft;
  /** The line of the template that defines the resource. */
  readonly source?: Location | undefined;
}

/** A creation or deletion that must wait until other resources are gone. */
export interface DeferredChange extends TemplateChange {
  readonly after: readonly Metadata[];
}

/** The write that deletes a resource. */
export function deletionOf(metadata: Metadata): TemplateChange {
  return { verb: "delete", resource: { metadata, protoSpec: new Uint8Array(), yamlSpec: "" } };
}

/** The deletions that deferred changes wait for, and then those changes, to plan them in advance. */
export function withAwaitedDeletions(deferred: readonly DeferredChange[]): TemplateChange[] {
  const awaited = new Map(deferred.flatMap(({ after }) => after).map((one) => [keyOf(one), one]));
  return [...awaited.values().map(deletionOf), ...deferred];
}
