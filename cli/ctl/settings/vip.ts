// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives the control planes a shared virtual IP. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { subnetContains } from "../../../lib/lang/ip.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { parseValues } from "../../../lib/lang/yaml/value.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { LABEL_CLUSTER, LABEL_CLUSTER_MACHINE } from "../../../resources/labels.ts";
import { chooseInterface, isNone, readAddress } from "./addresses.ts";
import type { LinkedMachine } from "./live_network.ts";
import { findOwnPatch, type Member, patchText, type Scope, writePatch } from "./scope.ts";

/** The options `--vip` and `--interface`. */
export interface VipOptions {
  readonly vip?: string;
  readonly interface?: string;
}

/** The older form would also turn off DHCP on the interface. */
const FIRST_MINOR = 12;

/** The patch of the control planes, and those of the machines whose link has another name. */
export interface VipPatches {
  readonly shared: string;
  readonly byMachine: ReadonlyMap<string, string>;
}

/** Chooses each machine's link. The server checks whether the address is free. */
export function vipPatchesOf(
  planes: readonly LinkedMachine[],
  talos: string,
  options: VipOptions,
): VipPatches {
  const name = readAddress("--vip", options.vip ?? "");
  if (talosMinor(talos) < FIRST_MINOR) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot use ${name} as the VIP: --vip needs Talos 1.${FIRST_MINOR}; upgrade, or patch machine.network.interfaces[].vip`,
    );
  }
  const isInSubnet = planes.some(({ spec }) =>
    spec.network?.addresses.some((subnet) => subnetContains(subnet, name))
  );
  if (planes.length > 0 && !isInSubnet) {
    console.error(`batuta: warning: the VIP ${name} is in no subnet of the control planes`);
  }
  const patchOf = (machines: readonly LinkedMachine[]) => {
    const link = chooseInterface(machines, options.interface, [name]);
    return patchText({ apiVersion: "v1alpha1", kind: "Layer2VIPConfig", name, link });
  };
  const own = planes.filter(({ links }) => links?.length)
    .map((plane) => [plane.metadata.id, patchOf([plane])] as const);
  const [commonest] = [...Map.groupBy(own, ([, text]) => text)]
    .sort(([, a], [, b]) => b.length - a.length);
  const shared = commonest?.[0] ?? patchOf(planes);
  return { shared, byMachine: new Map(own.filter(([, text]) => text !== shared)) };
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
  planes: Scope<Member>,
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
  const patches = wanted === undefined ? undefined : vipPatchesOf(planes.members, talos, options);
  const cluster = planes.labels[LABEL_CLUSTER] ?? "";
  return [
    ...writePatch(planes, "vip", patches?.shared),
    ...planes.members.flatMap(({ metadata: { id } }) => {
      const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CLUSTER_MACHINE]: id };
      return writePatch({ ...planes, labels }, "vip", patches?.byMachine.get(id));
    }),
  ];
}
