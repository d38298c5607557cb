// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Binds a joined machine to its machine request once the provider reports the UUID, and deletes the
 * machine's Link when the request is gone.
 *
 * @module
 */

import type { Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import {
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE,
  LABEL_MACHINE_REQUEST,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import {
  ClusterMachineRequestStatus,
  MachineRequest,
} from "../../resources/provider/machine_request.ts";
import { InfraMachineRegistration } from "../../resources/provider/infra_machine.ts";
import { InfraProviderStatus } from "../../resources/provider/infra_provider.ts";
import { hasChanged } from "../../resources/rules.ts";
import { isMember } from "./registered_machine.ts";
import { boundLabels } from "./provided.ts";

/** The reconcilers of both tasks. */
export function providedLinkReconcilers(state: StateCore): Reconciler[] {
  const ifProvided = (id = ""): string[] =>
    LABEL_INFRA_PROVIDER_ID in (state.peek(refOf(Link, id))?.metadata.labels ?? {}) ? [id] : [];
  const linksOf = (provider: string): string[] =>
    listResources(state, Link, { [LABEL_INFRA_PROVIDER_ID]: provider }).map(({ metadata }) =>
      metadata.id
    );
  return [{
    name: "provider.LinkBinding",
    watches: [
      [InfraMachineRegistration, ({ id }) => ifProvided(id)],
      [ClusterMachineRequestStatus, ({ labels }) => ifProvided(labels[LABEL_MACHINE])],
      [InfraProviderStatus, ({ id }) => linksOf(id)],
    ],
    reconcile: (id) => bind(state, id),
  }, {
    name: "provider.LinkRemoval",
    watches: [[MachineRequest, ({ id }) => [id]]],
    keys: () =>
      state.snapshot(InfraMachineRegistration).flatMap(({ metadata }) =>
        metadata.labels[LABEL_MACHINE_REQUEST] ?? []
      ),
    reconcile: (id) => forget(state, id),
  }];
}

async function bind(state: StateCore, id: string): Promise<void> {
  const link = peekResource(state, Link, id);
  if (link?.metadata.phase !== "running") return;
  const labels = boundLabels(state, id, link.metadata.labels);
  if (hasChanged(link.metadata.labels, labels)) {
    await replaceResource(state, Link, link, { labels, spec: link.spec });
  }
}

/**
 * Deletes the Links of a deleted request. Hypervisors reuse UUIDs, and an old Link would block the
 * next machine.
 */
async function forget(state: StateCore, request: string): Promise<void> {
  if (state.peek(refOf(MachineRequest, request)) !== undefined) return;
  const links = listResources(state, Link, { [LABEL_MACHINE_REQUEST]: request });
  for (const { metadata: { id } } of links) {
    if (!isMember(state, id)) await removeResource(state, Link, id);
  }
}
