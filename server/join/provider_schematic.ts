// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds the join CA to the schematic of an infrastructure provider, which builds its join arguments
 * and user data itself, without a CA.
 *
 * User data would replace any configuration but `talos.config.inline`, and that in turn replaces the
 * user data with the join URL. So such an image gets the provider's join arguments too.
 *
 * @module
 */

import type { Principal } from "../../access/permissions/principal.ts";
import {
  argumentsWithJoinCa,
  schematicWithJoinCa,
} from "../../controllers/config/image/join_ca_arguments.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { GrpcTunnelMode } from "../../proto/gen/omni/specs_pb.ts";
import { localPartOf } from "../../resources/auth/names.ts";
import { LABEL_INFRA_PROVIDER_ID } from "../../resources/labels.ts";
import { ProviderJoinConfig, SiderolinkAPIConfig } from "../../resources/link/join_config.ts";
import { MachineRequest } from "../../resources/provider/machine_request.ts";
import { joinUrlOf, plainJoinUrl } from "../../resources/talos/kernel_arguments.ts";
import { makeJoinConfig } from "../../talos/config/join_config.ts";
import { changeSchematic, schematicParts } from "../../talos/config/schematic_text.ts";

/** Returns the text unchanged unless the server uses its built-in join CA. */
export function providerSchematic(
  state: StateView,
  text: string,
  { kind, identity }: Pick<Principal, "kind" | "identity">,
): string {
  const api = listResources(state, SiderolinkAPIConfig)[0]?.spec;
  if (!api?.joinCa) return text;
  const { args } = schematicParts(text);
  const named = joinUrlOf(args);
  if (named !== undefined) {
    const isOwn = named === plainJoinUrl(api.machineApiAdvertisedUrl);
    return isOwn ? schematicWithJoinCa(text, api.joinCa) : text;
  }
  const infraProvider = kind === "provider" ? localPartOf(identity) : "";
  const secret = peekResource(state, ProviderJoinConfig, infraProvider);
  if (secret === undefined) return text;
  // The call names no request, and the tunnel over gRPC works for every machine.
  const useGrpcTunnel = listResources(state, MachineRequest, {
    [LABEL_INFRA_PROVIDER_ID]: infraProvider,
  })
    .some(({ spec }) => spec.grpcTunnel === GrpcTunnelMode.ENABLED);
  const { kernelArgs } = makeJoinConfig({
    apiUrl: api.machineApiAdvertisedUrl,
    joinToken: secret.spec.joinToken,
    infraProvider,
    useGrpcTunnel,
    eventSinkPort: api.eventsPort,
    logServerPort: api.logsPort,
  });
  return changeSchematic(text, argumentsWithJoinCa([...args, ...kernelArgs], api.joinCa));
}
