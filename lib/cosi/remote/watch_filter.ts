// SPDX-License-Identifier: AGPL-3.0-or-later

import type { Metadata } from "../resource.ts";
import { RawResource } from "../state/raw_resource.ts";
import type { StateEvent } from "../state/state.ts";

/**
 * Filters watch events to the resources that a caller may see. A resource that becomes visible is
 * reported as created, one that becomes hidden as destroyed, and no hidden version is sent.
 */
export function filterEvents(
  isVisible: (metadata: Metadata) => boolean,
): (event: StateEvent) => StateEvent | undefined {
  // The IDs sent so far. A resource can become hidden before it is deleted.
  const shown = new Set<string>();
  return (event) => {
    const { type, resource, old, bookmark } = event;
    const { metadata } = resource;
    // Tombstones, including those of `bootstrapped` and `noop` events, reveal nothing.
    if (metadata.version === 0) return event;
    const wasShown = shown.delete(metadata.id);
    const before = old !== undefined && isVisible(old.metadata) ? old : undefined;
    const nothing = () => RawResource.tombstone(metadata.namespace, metadata.type, metadata.id);
    if (!isVisible(metadata)) {
      if (!wasShown && before === undefined) return undefined;
      return { type: "destroyed", resource: before ?? nothing(), bookmark };
    }
    if (type !== "destroyed") shown.add(metadata.id);
    return old === before ? event : { type: "created", resource, bookmark };
  };
}
