// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Describes the images and the layout of the nodes as settings, so that a machine that is added
 * later gets them too. Each setting says what its nodes run already, so none causes a reboot.
 *
 * @module
 */

import { PATCH_LAYOUT, writeYaml, type YamlValue } from "../../../lib/lang/yaml/write.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  argumentName,
  isProxyArgument,
  isStaticNetwork,
} from "../../../resources/talos/kernel_arguments.ts";
import {
  extensionNames,
  isReservedKernelArgument,
  splitArguments,
} from "../../../resources/talos/upgrade_rules.ts";
import { findCredentials } from "../../../talos/config/adoption/credential_search.ts";
import { installerOf, isStockInstaller } from "../../../talos/config/adoption/findings.ts";
import type { AdoptionPlan, PlannedMachine } from "../../../talos/config/adoption/plan.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import type { MachineType } from "../../../talos/config/generate/input.ts";
import { defaultLayout } from "../../../talos/config/generate/layout.ts";
import { overlayOf, schematicParts } from "../../../talos/config/schematic_text.ts";
import type { ReadNode } from "./nodes.ts";

type Node = PlannedMachine<ReadNode>;

/** A setting of one machine, of the machine set of a role, or else of the cluster. */
export interface DerivedSetting {
  readonly machineId?: string;
  readonly machineType?: MachineType;
  readonly name: "extensions" | "kernelArgs" | "overlay" | "installerImage" | "secretDocuments";
  readonly items: readonly string[];
}

/** Machines get the items that all of their role have, and a list of their own if that differs. */
function lift(
  name: DerivedSetting["name"],
  nodes: readonly Node[],
  itemsOf: (node: Node) => readonly string[],
  isShareable: (item: string) => boolean = () => true,
): DerivedSetting[] {
  const own = new Map(nodes.map((node) => [node, itemsOf(node)]));
  const roles = [...Map.groupBy(nodes, ({ machineType }) => machineType)].map(([role, group]) => {
    const [first = [], ...others] = group.map((node) => own.get(node) ?? []);
    const isShared = (item: string) => others.every((items) => items.includes(item));
    return { role, group, items: first.filter((item) => isShareable(item) && isShared(item)) };
  });
  const isOfCluster = new Set(roles.map(({ items }) => items.join("\n"))).size === 1;
  return [
    ...roles.slice(0, isOfCluster ? 1 : undefined)
      .map(({ role, items }) => ({ name, items, ...isOfCluster ? {} : { machineType: role } })),
    ...roles.flatMap(({ group, items }) =>
      group.map((node) => ({ name, machineId: node.id, items: own.get(node) ?? [] }))
        .filter((each) => each.items.join("\n") !== items.join("\n"))
    ),
  ].filter(({ items }) => items.length > 0);
}

/** Images of older factories lack the text of their schematic. */
function extensionsOf({ image }: Node): readonly string[] {
  if (image.schematic === "") return [];
  return extensionNames(image.text ? schematicParts(image.text).extensions : image.extensions);
}

/** GRUB ignores the arguments of the image, unless the configuration asks for them. */
function argumentsOf({ image, config }: Node): readonly string[] {
  if (!image.bootsUki && !/^\s+grubUseUKICmdline: true\b/m.test(config)) return [];
  const args = splitArguments(schematicParts(image.text).args)
    .filter((arg) => !isReservedKernelArgument(arg) && !isProxyArgument(arg));
  const isUsable = SETTINGS.kernelArgs.syntax[1](args.join(" ")) &&
    args.every((arg) => findCredentials(arg).length === 0);
  return isUsable ? args : [];
}

function fitsOtherMachines(arg: string): boolean {
  return !isStaticNetwork(arg) && argumentName(arg) !== "talos.hostname";
}

function overlayTextOf({ image }: Node): readonly string[] {
  const overlay = overlayOf(image.text);
  return overlay === undefined ? [] : [writeYaml(overlay as YamlValue, PATCH_LAYOUT)];
}

/** The installer of a custom image, if its tag shows how to name that of another version. */
export function installerTemplateOf(
  { image, config }: Pick<Node, "image" | "config">,
): readonly string[] {
  const installer = installerOf(parseDocuments(config));
  if (image.schematic !== "" || isStockInstaller(installer)) return [];
  const template = installer.replace(/@.*/, "")
    .replace(/(:[^:/]*?)\d+\.\d+\.\d+(?:-(?:alpha|beta|rc)\.\d+)?([^:/]*)$/, "$1{{.Version}}$2");
  return template.includes("{{") && SETTINGS.installerImage.syntax[1](template) ? [template] : [];
}

/** The cluster has the layout of its first control plane, and each node that differs has its own. */
function layoutsOf({ machines, layout, contract }: AdoptionPlan<ReadNode>): DerivedSetting[] {
  const setting = (items: readonly string[]) =>
    ({ name: "secretDocuments", items: items.length === 0 ? ["none"] : items }) as const;
  return [
    ...layout.join() === defaultLayout(contract).join() ? [] : [setting(layout)],
    ...machines.filter((node) => node.layout.join() !== layout.join())
      .map((node) => ({ ...setting(node.layout), machineId: node.id })),
  ];
}

/**
 * The settings of an adopted cluster.
 *
 * @param hasFactory Whether the server names installers by their schematic.
 */
export function deriveSettings(
  plan: AdoptionPlan<ReadNode>,
  hasFactory: boolean,
): DerivedSetting[] {
  if (!hasFactory) return layoutsOf(plan);
  const { machines } = plan;
  return [
    ...lift("extensions", machines, extensionsOf),
    ...lift("kernelArgs", machines, argumentsOf, fitsOtherMachines),
    ...lift("overlay", machines, overlayTextOf),
    ...lift("installerImage", machines, installerTemplateOf),
    ...layoutsOf(plan),
  ];
}
