// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What a request for a machine must say, and of whom it may ask.
 *
 * @module
 */

import { parseVersion } from "../../lang/version.ts";
import type { MachineRequestSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { LABEL_INFRA_PROVIDER_ID } from "../labels.ts";
import {
  defineRules,
  fixedLabels,
  hasChanged,
  onWrite,
  requireLabel,
  type Rule,
} from "../rules.ts";
import { InfraProvider } from "./infra_provider.ts";
import { MachineRequest } from "./machine_request.ts";

type RequestRule = Rule<typeof MachineRequestSpecSchema>;

/** Kernel arguments that the server adds itself; a second one would lead the machine elsewhere. */
const SERVER_ARGUMENTS = ["siderolink.api", "talos.events.sink", "talos.logging.kernel"];

const checkContent: RequestRule = ({ metadata, spec, stored }, refuse) => {
  requireLabel(metadata, LABEL_INFRA_PROVIDER_ID, refuse);
  // A stored request was accepted; providers write it back whole to change its finalizers.
  if (stored !== undefined && !hasChanged(stored.spec, spec)) return;
  if (parseVersion(spec.talosVersion) === undefined) {
    refuse("spec.talosVersion", "must be a version such as 1.12.10", spec.talosVersion);
  }
  for (const [index, argument] of spec.kernelArgs.entries()) {
    const name = argument.split("=", 1)[0] ?? "";
    if (!SERVER_ARGUMENTS.includes(name)) continue;
    // Its value may hold a join token.
    refuse(`spec.kernelArgs[${index}]`, `must not be ${name}, which the provider adds itself`);
  }
};

const checkProvider: RequestRule = ({ verb, metadata }, refuse, context) => {
  if (verb !== "create") return;
  const provider = metadata.labels[LABEL_INFRA_PROVIDER_ID] ?? "";
  if (context.find(InfraProvider, provider) !== undefined) return;
  const field = `metadata.labels["${LABEL_INFRA_PROVIDER_ID}"]`;
  refuse(field, "must name a provider that the configuration declares", provider);
};

/** Rules of a MachineRequest. */
export const machineRequestRules = defineRules({
  type: MachineRequest,
  form: [onWrite(checkContent), onWrite(fixedLabels(LABEL_INFRA_PROVIDER_ID))],
  meaning: [checkProvider],
});
