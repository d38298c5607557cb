// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the patches and secrets that a managed cluster has for a node that it adopts. @module */

import { patchesOf } from "../../../resources/config/patch_order.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import { mapStrings, SECRET_REFERENCE } from "../../../lib/lang/secret_references.ts";
import { type Channel, createClient } from "../../../lib/rpc/client.ts";
import { SecretService } from "../../../proto/gen/batuta/secret_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../../../resources/labels.ts";
import type { GivenPatch } from "../../../talos/config/adoption/given_patches.ts";
import { editPatch } from "../../../talos/config/patch/forbidden.ts";
import { namedSecretsOf } from "../../../talos/config/secret_values.ts";
import type { ReadNode } from "./nodes.ts";
import { listedSecrets } from "../../../resources/config/config_secret.ts";

/** The ID of a patch that keeps a later node's settings. It sorts last, and no template owns it. */
export function ownPatchId(machineId: string, isPreparation: boolean): string {
  return isPreparation ? `900-adopted-deletions-${machineId}` : `901-adopted-${machineId}`;
}

/** The cluster's secrets by name. The server returns no value, but its members run them. */
export async function readSecrets(
  channel: Channel,
  cluster: string,
  members: readonly ReadNode[],
): Promise<Map<string, string>> {
  const running = new Map(members.flatMap(({ config }) => namedSecretsOf(config)));
  const { secrets } = await createClient(SecretService, channel).list({ cluster });
  return new Map(secrets.map(({ name }) => [name, running.get(name) ?? `$(secret:${name})`]));
}

/** The patches that apply to a machine with these labels, with the values of their secrets. */
export async function readClusterPatches(
  state: State,
  machine: Pick<Metadata, "id" | "labels">,
  secrets: ReadonlyMap<string, string>,
): Promise<GivenPatch[]> {
  const labeled = (key: string, value = "") =>
    findResources(state, ConfigPatch, selectionOf({ [key]: value }));
  const own = [ownPatchId(machine.id, true), ownPatchId(machine.id, false)];
  const patches = patchesOf({ metadata: machine }, {
    ofMachine: await labeled(LABEL_MACHINE, machine.id),
    ofCluster: await labeled(LABEL_CLUSTER, machine.labels[LABEL_CLUSTER]),
  }).filter(({ metadata }) => !own.includes(metadata.id));
  return patches.flatMap(({ metadata, spec }) => {
    if (spec.compressedData.length > 0 || spec.data.includes("$(machine:")) {
      throw new CodedError(
        "failedPrecondition",
        `patch "${metadata.id}" has machine variables or is compressed, so its effect on a running ` +
          "node is not known; reset the node, and add it as a new machine",
      );
    }
    if (spec.data.trim() === "") return [];
    const listed = listedSecrets(metadata);
    const insert = (text: string): string =>
      text.replace(
        SECRET_REFERENCE,
        (whole, name: string) => listed.includes(name) ? secrets.get(name) ?? whole : whole,
      );
    const text = listed.length === 0 ? spec.data : editPatch(spec.data, (document) => {
      for (const [key, value] of document) document.set(key, mapStrings(value, insert));
    });
    return { name: metadata.id, text };
  });
}
