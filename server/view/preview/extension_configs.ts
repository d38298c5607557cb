// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of extensions whose service would wait for a configuration that no patch has. @module */

import { REQUESTED_EXTENSIONS } from "../../../controllers/config/image/image_settings.ts";
import { RUNNING_IMAGE } from "../../../controllers/config/image/running_image.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { configuredServiceOf } from "../../../resources/talos/extension_services.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import { createOverlay } from "../../api/overlay.ts";
import type { Configs } from "./configs.ts";
import {
  clustersAfter,
  counted,
  type Effect,
  type Member,
  type PreviewContext,
  readerOf,
} from "./context.ts";

const KIND = "ExtensionServiceConfig";

/** Covers the machines that gain an extension, and those that join, which must be in the overlay. */
export async function predictUnconfiguredExtensions(
  context: PreviewContext,
  configs: Configs,
): Promise<Effect[]> {
  const predicted: Effect[] = [];
  for (
    const [cluster] of clustersAfter(context, ExtensionsConfiguration, MachineSet, MachineSetNode)
  ) {
    const found: { readonly id: string; readonly service: string }[] = [];
    for (
      const member of listResources(context.after, ClusterMachine, { [LABEL_CLUSTER]: cluster })
    ) {
      await context.pause();
      const services = await listUnconfigured(context, configs, member);
      found.push(...services.map((service) => ({ id: member.metadata.id, service })));
    }
    for (const [service, group] of Map.groupBy(found, (each) => each.service)) {
      predicted.push({
        ref: refOf(Cluster, cluster),
        machines: group.map(({ id }) => id),
        text: `${counted(group)} will not finish booting: the extension service "${service}" ` +
          `waits for an ${KIND} of that name, which no config patch has.`,
      });
    }
  }
  return predicted;
}

async function listUnconfigured(
  { before, after }: PreviewContext,
  configs: Configs,
  member: Member,
): Promise<string[]> {
  const { id } = member.metadata;
  const isJoining = before.peek(member.metadata) === undefined;
  const running = async () => {
    const image = await RUNNING_IMAGE.read(member, readerOf(before));
    return isJoining && !image?.schematic ? [] : image?.extensions ?? [];
  };
  // Without a list, a new machine keeps the extensions of boot media from an image factory.
  const wanted = await REQUESTED_EXTENSIONS.read(member, readerOf(after)) ??
    (isJoining ? await running() : []);
  const services = servicesOf(wanted);
  if (services.length === 0) return [];
  const present = isJoining ? [] : servicesOf(await running());
  const state = createOverlay(after);
  await configs.collectPatches(state, id);
  const patches = peekResource(state, ClusterMachineConfigPatch, id)?.spec.patches ?? [];
  // A patch may be a template, so it is searched and not parsed.
  return services.filter((service) =>
    !present.includes(service) &&
    !patches.some((text) => text.includes(KIND) && text.includes(service))
  );
}

function servicesOf(extensions: readonly string[]): string[] {
  return extensions.flatMap((name) => configuredServiceOf(name) ?? []);
}
