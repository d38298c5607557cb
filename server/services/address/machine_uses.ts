// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machines that depend on an address of the server other than the advertised one. @module */

import { Slicer } from "../../../lib/base/slicer.ts";
import { plainJoinUrl } from "../../../resources/talos/kernel_arguments.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { formatMachineApiUrl } from "../../../lib/lang/config/address.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_JOINED_AT,
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosKernelCmdline } from "../../../resources/talos_cache/runtime.ts";
import { stringsOf } from "../../../talos/config/adoption/findings.ts";
import { loadConfig } from "../../../talos/config/config_load.ts";
import { kmsOnlyMachines } from "../../../talos/config/encryption.ts";
import { hostOf } from "../../../talos/config/generate/input.ts";
import type { Config } from "../../config/parse_config.ts";
import { nameOfMachine, runningSchematicOf } from "../export/machines.ts";
import { withoutTls } from "../../../resources/link/join_transport.ts";

/** The join URLs of the server. */
export type JoinUrls = Pick<Config, "machineApiAdvertisedUrl" | "formerMachineApiUrls">;

/** One way in which a machine depends on another address. */
export interface MachineUse {
  /**
   * `config`: its SideroLinkConfig. `join`: its last join request. `image`: its kernel arguments.
   * `kms`: the same, and it needs them to unlock its disk. `setting`: another part of its
   * configuration. `userdata`: possibly its user data, which the server cannot read.
   */
  readonly kind: "config" | "join" | "image" | "kms" | "setting" | "userdata";
  readonly name: string;
  readonly cluster: string;
  /** Empty if it is not known. */
  readonly address: string;
  readonly detail: string;
  readonly served: boolean;
}

type Use = Pick<MachineUse, "kind" | "address"> & { readonly detail?: string };

/** The advertised URL and the former URLs. */
export function servedJoinUrls(
  { machineApiAdvertisedUrl, formerMachineApiUrls }: JoinUrls,
): string[] {
  return [machineApiAdvertisedUrl, ...formerMachineApiUrls].map(formatMachineApiUrl).map(
    plainJoinUrl,
  );
}

function imageUrlOf(state: StateView, id: string): string | undefined {
  const [running] = listResources(state, TalosKernelCmdline, { [LABEL_CACHED_MACHINE]: id });
  const args = running?.spec.cmdline ?? runningSchematicOf(state, id);
  const url = /(?:^|[\s"'])siderolink\.api=([^\s"']+)/.exec(args)?.[1];
  return url && plainJoinUrl(url);
}

/** Where a machine loads a configuration from after a reset, which overrides its kernel arguments. */
function userDataSourceOf(state: StateView, id: string): string | undefined {
  const status = peekResource(state, MachineStatus, id);
  // A provider destroys its machine instead of reusing it.
  if (LABEL_MACHINE_REQUEST_SET in (status?.metadata.labels ?? {})) return undefined;
  const [running] = listResources(state, TalosKernelCmdline, { [LABEL_CACHED_MACHINE]: id });
  if (/(?:^|\s)talos\.config=(?!none\b)/.test(running?.spec.cmdline ?? "")) return "talos.config";
  const platform = status?.spec.platformMetadata?.platform;
  return platform && platform !== "metal" ? platform : undefined;
}

function* usesInConfig(config: string, [own = "", ...former]: readonly string[]): Generator<Use> {
  if (config === "") return;
  const hosts = former.map(hostOf).filter((host) => host !== hostOf(own));
  for (const [place, text] of stringsOf(loadConfig(config))) {
    if (place === "SideroLinkConfig.apiUrl") {
      if (plainJoinUrl(text) !== own) yield { kind: "config", address: plainJoinUrl(text) };
      continue;
    }
    const host = (hostOf(text) || text).toLowerCase();
    if (hosts.includes(host)) yield { kind: "setting", address: host, detail: place };
  }
}

function* usesOf(state: StateView, id: string, config: string, urls: readonly string[]) {
  const [own = "", ...former] = urls;
  const inConfig = [...usesInConfig(config, urls)];
  yield* inConfig;
  const image = imageUrlOf(state, id);
  const isOldImage = image !== undefined && image !== own && image !== withoutTls(own);
  if (isOldImage) {
    const isSealed = config !== "" &&
      kmsOnlyMachines([[id, config]]).some((each) => each.needsServer);
    yield { kind: isSealed ? "kms" : "image", address: image } satisfies Use;
  }
  // A machine keeps its tunnel if the new URL does not work, so only a join request proves that it does.
  const isExplained = config === "" ? isOldImage : inConfig.some(({ kind }) => kind === "config");
  const joinedAt = peekResource(state, Link, id)?.metadata.annotations[ANNOTATION_JOINED_AT] ?? "";
  const addressOf = (url: string) => plainJoinUrl(url).replace(/^\w+:/, "");
  if (former.length > 0 && !isExplained && addressOf(joinedAt) !== addressOf(own)) {
    const address = former.find((url) => addressOf(url) === addressOf(joinedAt)) ?? "";
    yield { kind: "join", address } satisfies Use;
  }
  // A machine without a configuration shows the URL of its user data when it joins.
  const detail = former.length > 0 && config !== "" ? userDataSourceOf(state, id) : undefined;
  if (detail !== undefined) yield { kind: "userdata", address: "", detail } satisfies Use;
}

/** Checks all registered machines, also those that are disconnected. */
export async function findMachineUses(state: StateView, settings: JoinUrls): Promise<MachineUse[]> {
  const urls = servedJoinUrls(settings);
  const [uses, slicer]: [MachineUse[], Slicer] = [[], new Slicer({ sliceMs: 5 })];
  for (const { metadata: { id } } of listResources(state, Link)) {
    const applied = peekResource(state, ClusterMachineConfigStatus, id);
    const name = nameOfMachine(state, id);
    const cluster = applied?.metadata.labels[LABEL_CLUSTER] ?? "";
    for (const use of usesOf(state, id, applied?.spec.redactedCurrentMachineConfig ?? "", urls)) {
      const served = ["join", "setting", "userdata"].includes(use.kind) ||
        urls.some((url) => [url, withoutTls(url)].includes(use.address));
      uses.push({ detail: "", ...use, name, cluster, served });
    }
    await slicer.pause();
  }
  return uses;
}
