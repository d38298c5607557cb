// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates the name of an infrastructure provider, and refuses to delete a provider that is in use
 * or in the server configuration.
 *
 * @module
 */

import { listedNames } from "../../lib/base/words.ts";
import type { InfraProviderSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { isProviderId } from "../auth/names.ts";
import { ANNOTATION_JOIN_TRANSPORT, LABEL_CLUSTER, LABEL_INFRA_PROVIDER_ID } from "../labels.ts";
import { ProviderJoinConfig, providerOriginOf } from "../link/join_config.ts";
import { MachineClass } from "../machine/machine.ts";
import { defineRules, onRemoval, onWrite, type Rule } from "../rules.ts";
import { InfraMachine } from "./infra_machine.ts";
import { InfraProvider } from "./infra_provider.ts";
import { MachineRequest, MachineRequestSet } from "./machine_request.ts";
import { joinTransportOf } from "../link/join_transport.ts";

type ProviderRule = Rule<typeof InfraProviderSpecSchema>;

const checkName: ProviderRule = ({ metadata: { id } }, refuse) => {
  if (isProviderId(id)) return;
  refuse("metadata.id", 'must be a DNS label: up to 63 lower-case letters, digits and "-"', id);
};

const checkJoinTransport: ProviderRule = (change, refuse) => {
  const text = change.metadata.annotations[ANNOTATION_JOIN_TRANSPORT];
  if (text === undefined || joinTransportOf(change) !== undefined) return;
  const field = `metadata.annotations["${ANNOTATION_JOIN_TRANSPORT}"]`;
  refuse(field, 'must be "tls" or "plaintext"', text);
};

const checkUnused: ProviderRule = ({ metadata: { id, phase } }, refuse, context) => {
  if (phase !== "running") return;
  if (providerOriginOf(context.find(ProviderJoinConfig, id)) === "configuration") {
    refuse(
      "the provider",
      "is listed in infraProviders in the server configuration: remove it there",
    );
  }
  const own = { [LABEL_INFRA_PROVIDER_ID]: id };
  const users = {
    "machine classes": context.list(MachineClass).filter(({ spec }) =>
      spec.autoProvision?.providerId === id
    ),
    "machine request sets": context.list(MachineRequestSet).filter(({ spec }) =>
      spec.providerId === id
    ),
    "machine requests": context.list(MachineRequest, own),
    "machines in clusters": context.list(InfraMachine, own).filter(({ metadata }) =>
      LABEL_CLUSTER in metadata.labels
    ),
  };
  for (const [what, found] of Object.entries(users)) {
    if (found.length === 0) continue;
    const some = listedNames(found.map(({ metadata }) => metadata.id));
    refuse("the provider", `still has ${what} (${some}): remove them first`);
  }
};

/** Rules of an InfraProvider. */
export const infraProviderRules = defineRules({
  type: InfraProvider,
  form: [onWrite(checkName), onWrite(checkJoinTransport)],
  meaning: [onRemoval(checkUnused)],
});
