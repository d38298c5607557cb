// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the doctor's checks read, and what they return. @module */

import { create } from "@bufbuild/protobuf";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { Expiry } from "../../../controllers/fleet/alerts/server.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import {
  type Diagnosis_Finding,
  Diagnosis_FindingSchema,
} from "../../../proto/gen/batuta/view_pb.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import type { Config } from "../../config/parse_config.ts";
import type { OpenProblem } from "../explain/open_problems.ts";

export type Finding = Diagnosis_Finding;

/** What the doctor knows about the server besides its state. */
export interface DoctorSource {
  readonly config: Config;
  /** The configuration file on the server's host, if the server was started with one. */
  readonly configPath: string | undefined;
  readonly expiries: () => readonly Expiry[];
  /** Lists a collection of a cluster's Kubernetes API. */
  readonly listObjects: (
    cluster: string,
    path: string,
    signal: AbortSignal,
  ) => Promise<readonly Tree[]>;
}

/** The facts for one caller. */
export interface DoctorFacts extends DoctorSource {
  /** Has only what the caller may read. */
  readonly state: StateView;
  /** The open problems that the caller may read. */
  readonly problems: readonly OpenProblem[];
  /** Whether the caller may read every resource of a type. */
  readonly readsAll: (type: ResourceType) => boolean;
  readonly nowMs: number;
}

/** Without a schedule, a backup counts as recent for this long. */
export const RECENT_MS = 2 * 86_400_000;

/** The next step is that of the reason's code, unless one is given. */
export function findingOf(
  { code, message }: Reason,
  details: {
    readonly isSerious?: boolean;
    readonly cluster?: string;
    readonly nextStep?: string;
    readonly commands?: readonly string[];
  },
): Finding {
  const { commands = [], nextStep = findReason(code)?.nextStep ?? "", ...rest } = details;
  return create(Diagnosis_FindingSchema, {
    code,
    message,
    nextStep,
    commands: [...commands],
    ...rest,
  });
}

/** The command that sets a key of the server's configuration. Only Admins learn the file's path. */
export function configureCommand(path: string | undefined, key: string, value: unknown): string {
  return sh`batuta configure --config ${path ?? "FILE"} ${`${key}=${value}`}`;
}
