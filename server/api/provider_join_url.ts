// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows a provider the join URL that was selected for it. The SDK reads the URL from the one
 * SiderolinkAPIConfig each time it provisions a machine, so the provider needs no restart.
 *
 * @module
 */

import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { decoded, draftOf, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { localPartOf } from "../../resources/auth/names.ts";
import { SiderolinkAPIConfig } from "../../resources/link/join_config.ts";
import { joinsInPlaintext, withoutTls } from "../../resources/link/join_transport.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import type { Authorizer } from "./authorizer.ts";
import { headerOf } from "./browsers.ts";

/** The SDK names its provider here, which matters on a server without accounts. */
const PROVIDER_HEADER = "providerid";

/** Creates the policy hook that replaces the URL. */
export function createProviderJoinUrl(
  authorizer: Authorizer,
  state: StateView,
): NonNullable<AccessPolicy["adapt"]> {
  return (resource, caller) => {
    if (resource.metadata.type !== SiderolinkAPIConfig.type) return resource;
    const { kind, identity } = authorizer.principalOf(caller);
    const id = kind === "provider" ? localPartOf(identity) : headerOf(caller, PROVIDER_HEADER);
    if (!id || !joinsInPlaintext(peekResource(state, InfraProvider, id))) return resource;
    const { spec } = decoded(SiderolinkAPIConfig, resource);
    const { protoSpec } = draftOf(SiderolinkAPIConfig, resource.metadata, {
      spec: { ...spec, machineApiAdvertisedUrl: withoutTls(spec.machineApiAdvertisedUrl) },
    });
    return new RawResource(resource.metadata, protoSpec);
  };
}
