// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives the control planes a shared virtual IP. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { subnetContains } from "../../../lib/lang/ip.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { parseValues } from "../../../lib/lang/yaml/value.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import type { MachineStatus } from "../../../resources/machine/machine.ts";
import { chooseInterface, isNone, readAddress } from "./addresses.ts";
import { findOwnPatch, nameOf, patchText, type Scope, writePatch } from "./scope.ts";

/** The options `--vip` and `--interface`. */
export interface VipOptions {
  readonly vip?: string;
  readonly interface?: string;
}

/** The older form would also turn off DHCP on the interface. */
const FIRST_MINOR = 12;

/** The patch for the control planes. `present` is the VIP that one of them may hold now. */
export function vipPatchOf(
  planes: readonly Resource<typeof MachineStatus>[],
  talos: string,
  options: VipOptions,
  present?: string,
): string {
  const name = readAddress("--vip", options.vip ?? "");
  const refusal = (reason: string) =>
    new CodedError("failedPrecondition", `Cannot use ${name} as the VIP: ${reason}`);
  if (talosMinor(talos) < FIRST_MINOR) {
    throw refusal(
      `--vip needs Talos 1.${FIRST_MINOR}; upgrade, or patch machine.network.interfaces[].vip`,
    );
  }
  const has = (test: (address: string) => boolean) =>
    planes.find(({ spec }) => spec.network?.addresses.some(test));
  const holder = has((address) => address.startsWith(`${name}/`));
  if (holder && name !== present) throw refusal(`machine ${nameOf(holder)} has this address`);
  if (planes.length > 0 && !has((subnet) => subnetContains(subnet, name))) {
    console.error(`batuta: warning: the VIP ${name} is in no subnet of the control planes`);
  }
  const link = chooseInterface(planes, options.interface);
  return patchText({ apiVersion: "v1alpha1", kind: "Layer2VIPConfig", name, link });
}

/** The VIP that `--vip` has set. */
export function vipOf(planes: Scope): string | undefined {
  const [document] = parseValues(findOwnPatch(planes, "vip")?.text ?? "");
  return (document as { name?: string } | undefined)?.name;
}

/**
 * The changes that set or remove the VIP.
 *
 * @param endpoint The endpoint that the nodes use now. They need it until their rollout has ended.
 */
export function vipChanges(
  planes: Scope,
  { talos, endpoint = "" }: { readonly talos: string; readonly endpoint: string | undefined },
  options: VipOptions,
): Change[] {
  if (options.vip === undefined) return [];
  const present = vipOf(planes);
  const wanted = isNone([options.vip]) ? undefined : readAddress("--vip", options.vip);
  const host = URL.parse(endpoint)?.hostname.replace(/[[\]]/g, "");
  if (present !== undefined && present !== wanted && host === present) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot give up the VIP ${present}: it is the control plane endpoint; ` +
        "move that first, for example with --control-plane-endpoint server",
    );
  }
  return writePatch(planes, "vip", wanted && vipPatchOf(planes.members, talos, options, present));
}
