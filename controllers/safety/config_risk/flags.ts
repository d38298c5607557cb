// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds new `extraArgs` that a component does not know. Talos passes them on unchecked. @module */

import { findNearest } from "../../../lib/base/nearest.ts";
import { kubernetesRepository } from "../../../lib/lang/distribution.ts";
import { parseRelease, versionOfImage } from "../../../lib/lang/version.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { etcdOfTalos } from "../../../resources/talos/compatibility.ts";
import type { EtcdSettings } from "../../../talos/config/documents.ts";
import {
  ETCD_MINORS,
  type FlagComponent,
  hasFlag,
  listEtcdFlags,
  listFlags,
  nearestFlagMinor,
} from "../../../talos/config/flag_versions.ts";
import { settingsOf } from "../../../talos/config/kubernetes_components.ts";
import type { Risk } from "../risk_decision.ts";
import { type Documents, isControlPlane } from "./fields.ts";

/** An extra argument that the known flags of its component lack. */
export interface UnknownFlag {
  readonly component: FlagComponent | "etcd";
  readonly flag: string;
  /** The version whose flags were compared. */
  readonly minor: number;
  /** The image is the stock one of a release of that version. */
  readonly isStock: boolean;
}

/** What a configuration says about flags. Those of etcd depend on the machine's Talos. */
interface Config {
  readonly unknownFlags: readonly UnknownFlag[];
  readonly etcd: EtcdSettings;
}

const STOCK_ETCD = /^(?:registry\.k8s\.io|gcr\.io\/etcd-development|quay\.io\/coreos)\/etcd:/;
const OF_CONTROL_PLANES = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"] as const;

function unknownFlagsOfComponent(documents: Documents, component: FlagComponent): UnknownFlag[] {
  const { image, flags, isDisabled } = settingsOf(documents, component);
  if (isDisabled) return [];
  const tagged = Number(/:v?1\.(\d+)\.[^/]*$/.exec(image)?.[1] ?? Infinity);
  const minor = nearestFlagMinor(tagged);
  const repository = image.replace(/:v1\.\d+\.\d+(?:-slim|-fat)?(?:@sha256:\w+)?$/, "");
  const isStock = minor === tagged && repository === kubernetesRepository("", component);
  return [...flags.keys()].map((key) => key.replace(/=.*/s, ""))
    .filter((flag) => !hasFlag(component, minor, flag))
    .map((flag) => ({ component, flag, minor, isStock }));
}

/** Lists the unknown flags of a configuration's Kubernetes components. */
export function unknownFlagsOf(documents: Documents): UnknownFlag[] {
  return ["kubelet" as const, ...isControlPlane(documents) ? OF_CONTROL_PLANES : []]
    .flatMap((component) => unknownFlagsOfComponent(documents, component));
}

function unknownFlagsOfEtcd({ image, extraArgs }: EtcdSettings, talos: string): UnknownFlag[] {
  const version = image ? versionOfImage(image) : etcdOfTalos(talos);
  const release = parseRelease(version ?? "");
  const tagged = release?.major === 3 ? release.minor : Infinity;
  const minor = Math.min(Math.max(tagged, ETCD_MINORS.oldest), ETCD_MINORS.newest);
  const isStock = minor === tagged && (!image || STOCK_ETCD.test(image));
  return Object.keys(extraArgs).map((key) => key.replace(/=.*/s, ""))
    .filter((flag) => !listEtcdFlags(minor).includes(flag))
    .map((flag) => ({ component: "etcd", flag, minor, isStock }));
}

function riskOfFlag({ component, flag, minor, isStock }: UnknownFlag): Risk {
  const isEtcd = component === "etcd";
  const nearest = findNearest(flag, isEtcd ? listEtcdFlags(minor) : listFlags(component, minor));
  const lack = `${component} ${isEtcd ? 3 : 1}.${minor} has no flag --${flag}` +
    (nearest === undefined ? "" : ` (did you mean --${nearest}?)`);
  return {
    reason: RiskReason.UnknownFlag(
      isStock
        ? `${lack}: it does not start`
        : `the stock ${lack}: the configured image does not start, unless it has the flag`,
    ),
    advice: "correct or remove the flag",
    // A patch release may add a flag, and a registry mirror may serve another image.
    isCertain: false,
    isSerious: isStock,
    isAccepted: !isStock,
    change: `${component} ${flag}`,
  };
}

/** Reports the flags that the applied configuration does not have, or that its image may have known. */
export function findFlagRisks(
  wanted: Config,
  applied: Config | undefined,
  talosVersion = "",
): Risk[] {
  const unknownOf = ({ unknownFlags, etcd }: Config): UnknownFlag[] => [
    ...unknownFlags,
    ...unknownFlagsOfEtcd(etcd, talosVersion),
  ];
  const before = applied ? unknownOf(applied) : [];
  return unknownOf(wanted).filter(({ component, flag, isStock }) =>
    !before.some((old) =>
      old.component === component && old.flag === flag && (old.isStock || !isStock)
    )
  ).map(riskOfFlag);
}
