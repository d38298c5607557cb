// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells whether a provider's machines can trust the built-in join CA.
 *
 * Omni's SDK passes it on from release 1.14. No call reveals the SDK's release, so the answer comes
 * from the provider's own name and version, or from a machine that has joined. It stops nothing,
 * because a build from a later commit can report the version of the last release.
 *
 * @module
 */

import { ctl } from "../../../lib/base/shell.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { compareVersions, parseVersion } from "../../../lib/lang/version.ts";
import { LABEL_STATIC_PROVIDER } from "../../../resources/labels.ts";
import { joinTransportOf, PROVIDER_EXPOSURE } from "../../../resources/link/join_transport.ts";
import type {
  InfraProvider,
  InfraProviderStatus,
} from "../../../resources/provider/infra_provider.ts";

/** By a provider's name in lower case: the last release that is known to drop the CA. */
const LAST_WITHOUT_CA: ReadonlyMap<string, string> = new Map([
  ["libvirt", "v0.3.0"],
  ["proxmox", "v0.4.0"],
  ["vsphere", "v0.1.0-alpha.3"],
]);
const FIRST_WITH_CA: ReadonlyMap<string, string> = new Map([["kubevirt", "v0.3.1"]]);

/** What `git describe` appends to a tag for a later commit. */
const AFTER_RELEASE = /-\d+-g[\da-f]+|-dirty/;

/** The evidence about one provider. */
export interface JoinFacts {
  readonly status: Resource<typeof InfraProviderStatus> | undefined;
  /** The join port has a certificate from the built-in join CA. */
  readonly hasJoinCa: boolean;
  /** A machine of the provider has joined. */
  readonly hasMachine: boolean;
}

/** What a user should know before the provider creates a machine. */
export interface JoinWarning {
  readonly text: string;
  /** The provider reports a release that drops the CA. Otherwise that is unknown. */
  readonly isKnown: boolean;
}

/** Absent if the machines can join, or a user has selected a transport. */
export function findJoinWarning(
  provider: Resource<typeof InfraProvider>,
  { status, hasJoinCa, hasMachine }: JoinFacts,
): JoinWarning | undefined {
  if (!hasJoinCa || hasMachine || joinTransportOf(provider) !== undefined) return undefined;
  // A static provider boots its machines with the server's own join configuration.
  if (status && LABEL_STATIC_PROVIDER in status.metadata.labels) return undefined;
  const { name = "", version = "" } = status?.spec ?? {};
  const compareTo = (releases: ReadonlyMap<string, string>): number => {
    const release = releases.get(name.toLowerCase());
    return release && parseVersion(version) ? compareVersions(version, release) : NaN;
  };
  if (compareTo(FIRST_WITH_CA) >= 0) return undefined;
  const isKnown = compareTo(LAST_WITHOUT_CA) <= 0 && !AFTER_RELEASE.test(version);
  const { id } = provider.metadata;
  const command = ctl("provider", "set", id, "--join-transport", "plaintext");
  const finding = isKnown
    ? `provider "${id}" reports ${name} ${version}, a release that does not give its machines the ` +
      "server's join CA, which they need to join; unless it is a later build with Omni's SDK 1.14,"
    : `it is not known whether provider "${id}" gives its machines the server's join CA, which ` +
      "they need to join; if it was built with an Omni SDK before 1.14,";
  return { isKnown, text: `${finding} run "${command}". ${PROVIDER_EXPOSURE.slice(0, -1)}` };
}
