// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares the etcd that Talos 1.15 and later runs with its configuration. @module */

import type { ConfigSpec, ServiceSpecSpec } from "../proto/gen/talos/resource/etcd_pb.ts";
import { missingFlags } from "./extra_args.ts";

/** The etcd process of Talos 1.15 and later, which Talos restarts when its settings change. */
export interface EtcdProcess {
  /** Absent while it does not run. */
  readonly startedMs: number | undefined;
  /** The configured image or extra arguments that it lacks. Talos keeps it if it denies one of them. */
  readonly missingSettings: readonly string[];
}

/** Talos stops etcd before it updates the EtcdServiceSpec, so that describes the running process. */
export function missingEtcdSettings(
  wanted: ConfigSpec,
  { image, args }: ServiceSpecSpec,
): string[] {
  const flags = missingFlags(wanted.extraArgs, args).map((flag) => `--${flag}`);
  return image === wanted.image ? flags : ["its image", ...flags];
}
