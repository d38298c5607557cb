// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hooks and helpers that the tabs of the machine page use to read data about a machine. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { MachineConfigDiff } from "../../../resources/config/machine_config.ts";
import { LABEL_CACHED_MACHINE, LABEL_MACHINE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";

/** Props of a component that shows one machine. */
export interface MachineProps {
  machine: Resource<typeof MachineStatus>;
}

/**
 * Returns the single machine's reply to a Talos API call. Throws the error that the proxy reports
 * in the reply's metadata.
 */
export function unwrapReply<M extends { metadata?: { error: string } | undefined }>(
  { messages: [message] }: { messages: M[] },
): M {
  if (message !== undefined && !message.metadata?.error) return message;
  throw new CodedError(
    "unknown",
    message?.metadata?.error ?? "The machine returned an empty response",
  );
}

/**
 * Watches the server's copies of a machine's Talos resources, which remain available while the
 * machine is offline.
 */
export function useCopies<T extends ResourceType>(
  type: T,
  machine: string,
): Remote<readonly Resource<T>[]> {
  return useResources(type, { labels: { [LABEL_CACHED_MACHINE]: machine } });
}

/** Returns the ID that a copied resource has on the machine. */
export function ownId({ metadata: { id } }: { metadata: { id: string } }): string {
  return id.slice(id.indexOf("/") + 1);
}

/** Watches the configuration diffs applied to a machine, if the user may read them. */
export function useAppliedDiffs(
  { metadata, spec }: MachineProps["machine"],
): Remote<readonly Resource<typeof MachineConfigDiff>[]> {
  const may = usePermissions().may({ role: "Operator", cluster: spec.cluster });
  return useResources(may ? MachineConfigDiff : undefined, {
    labels: { [LABEL_MACHINE]: metadata.id },
  });
}
