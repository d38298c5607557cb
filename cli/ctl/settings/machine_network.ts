// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sets the host name, the static IP addresses and the name servers of one machine. @module */

import { parseIp, parsePrefix, subnetContains } from "../../../lib/lang/ip.ts";
import { parseValues } from "../../../lib/lang/yaml/value.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { usageError } from "../../usage.ts";
import { readList } from "../usage.ts";
import { chooseInterface, isNone, readAddress } from "./addresses.ts";
import {
  findOwnPatch,
  hasSetting,
  type Member,
  nameOf,
  otherPatches,
  type Patch,
  patchText,
  type Scope,
  setElsewhere,
  type Setting,
  writePatch,
} from "./scope.ts";

/** The network options of `machine set`. */
export interface NetworkOptions {
  readonly hostname?: string;
  readonly staticIp?: readonly string[];
  readonly gateway?: readonly string[];
  readonly interface?: string;
  readonly nameserver?: readonly string[];
}

const HOST_NAME = /^(?=.{1,253}$)(?:[a-z\d](?:[a-z\d-]{0,61}[a-z\d])?(?:\.(?!$)|$))+$/;
const HOSTNAME_SETTINGS: Setting[] = [["v1alpha1", "machine", "network", "hostname"], [
  "HostnameConfig",
  "hostname",
]];
const NAMESERVER_SETTINGS: Setting[] = [["v1alpha1", "machine", "network", "nameservers"], [
  "ResolverConfig",
  "nameservers",
]];

function hostnameChanges(scope: Scope, given: string): Change[] {
  const hostname = given.trim().toLowerCase();
  if (isNone([hostname])) {
    const other = otherPatches(scope, "hostname").find((patch) =>
      hasSetting(patch, HOSTNAME_SETTINGS)
    );
    if (other && !findOwnPatch(scope, "hostname")) throw setElsewhere("unset the host name", other);
    return writePatch(scope, "hostname", undefined);
  }
  if (!HOST_NAME.test(hostname)) {
    throw usageError(`--hostname must be a DNS name such as db-1: got "${given}"`);
  }
  return writePatch(scope, "hostname", patchText({ machine: { network: { hostname } } }));
}

/** A name from DHCP would go with the lease, and the machine would come back as another Node. */
function keptHostname(scope: Scope, { spec }: Member): string | undefined {
  const name = spec.network?.hostname ?? "";
  const isPinned = otherPatches(scope, "").some((patch) => hasSetting(patch, HOSTNAME_SETTINGS));
  return isPinned || name.startsWith("talos-") || !HOST_NAME.test(name) ? undefined : name;
}

/** Without a prefix length, an address gets that of the machine's present subnet. */
function readPrefix(text: string, { spec }: Member): string {
  const subnet = spec.network?.addresses.find((each) => subnetContains(each, text));
  const [ip, length] = parsePrefix(text) ?? [parseIp(text), parsePrefix(subnet ?? "")?.[1]];
  if (ip !== undefined && length !== undefined) return `${ip}/${length}`;
  throw usageError(`--static-ip must be an address such as 192.0.2.21/24: got "${text}"`);
}

function chooseGateways(member: Member, addresses: string[], given?: readonly string[]): string[] {
  const isOnLink = (gateway: string) =>
    /^fe80:/.test(gateway) || addresses.some((address) => subnetContains(address, gateway));
  if (given !== undefined) {
    const gateways = isNone(given) ? [] : readList(given).map((a) => readAddress("--gateway", a));
    const outside = gateways.find((gateway) => !isOnLink(gateway));
    if (outside === undefined) return gateways;
    throw usageError(`--gateway ${outside} is outside of ${addresses.join(" and ")}`);
  }
  const { defaultGateways: present = [], networkLinks = [] } = member.spec.network ?? {};
  const kept = present.filter((each) => addresses.some((a) => subnetContains(a, each)));
  const isOnlyLink = networkLinks.filter(({ linkUp }) => linkUp).length < 2;
  if (kept.length > 0 || present.length === 0 || !isOnlyLink) return kept;
  throw usageError(
    `the present gateway ${present.join(", ")} is outside of ${addresses.join(" and ")}: ` +
      "pass --gateway ADDRESS, or --gateway none",
  );
}

interface Addressed {
  readonly name?: string;
  readonly interface?: string;
  readonly addresses?: unknown;
  readonly machine?: { readonly network?: { readonly interfaces?: unknown } };
}

function givesAddress({ text }: Patch, link: string): boolean {
  if (!text.includes("addresses")) return false;
  return (parseValues(text) as (Addressed | null)[])
    .flatMap((each) => [each, each?.machine?.network?.interfaces].flat() as (Addressed | null)[])
    .some((each) => each?.addresses !== undefined && (each.interface ?? each.name) === link);
}

/** This form works on every version. A LinkConfig would also turn off DHCP on all other links. */
function staticIpChanges(scope: Scope, member: Member, options: NetworkOptions): Change[] {
  const { links = [] } = member;
  const given = isNone(options.staticIp)
    ? links.filter(({ name }) => findOwnPatch(scope, `static-ip-${name}`)).map(({ prefix }) =>
      prefix
    )
    : readList(options.staticIp);
  const link = chooseInterface([member], options.interface, given);
  const name = `static-ip-${link}`;
  // Talos adds the addresses of all patches up.
  const other = otherPatches(scope, name).find((patch) => givesAddress(patch, link));
  if (other) throw setElsewhere(`set the address of ${link} on ${nameOf(member)}`, other);
  if (isNone(options.staticIp)) return writePatch(scope, name, undefined);
  const addresses = readList(options.staticIp).map((text) => readPrefix(text, member));
  if (addresses.length === 0) throw usageError("--static-ip must not be empty");
  const routes = chooseGateways(member, addresses, options.gateway).map((gateway) => ({
    network: gateway.includes(":") ? "::/0" : "0.0.0.0/0",
    gateway,
  }));
  const device = { interface: link, dhcp: false, addresses, ...routes.length > 0 && { routes } };
  return writePatch(scope, name, patchText({ machine: { network: { interfaces: [device] } } }));
}

function nameserverChanges(scope: Scope, given: readonly string[]): Change[] {
  if (isNone(given)) return writePatch(scope, "nameservers", undefined);
  const nameservers = readList(given).map((text) => readAddress("--nameserver", text));
  if (nameservers.length === 0) throw usageError("--nameserver must not be empty");
  return writePatch(scope, "nameservers", patchText({ machine: { network: { nameservers } } }));
}

/** The changes of the options. */
export function networkChanges(scope: Scope, member: Member, options: NetworkOptions): Change[] {
  const { staticIp, nameserver } = options;
  if (staticIp === undefined && (options.gateway ?? options.interface) !== undefined) {
    throw usageError("--gateway and --interface need --static-ip");
  }
  const leavesDhcp = staticIp !== undefined && !isNone(staticIp);
  const hostname = options.hostname ?? (leavesDhcp ? keptHostname(scope, member) : undefined);
  return [
    ...hostname === undefined ? [] : hostnameChanges(scope, hostname),
    ...staticIp === undefined ? [] : staticIpChanges(scope, member, options),
    ...nameserver === undefined ? [] : nameserverChanges(scope, nameserver),
  ];
}

/** Whether the name servers would go with the lease. Talos then falls back to public ones. */
export function losesNameservers(scope: Scope, { staticIp, nameserver }: NetworkOptions): boolean {
  return staticIp !== undefined && !isNone(staticIp) && nameserver === undefined &&
    !otherPatches(scope, "").some((patch) => hasSetting(patch, NAMESERVER_SETTINGS));
}
