// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the doctor's checks read, and what they return. @module */

import { create } from "@bufbuild/protobuf";
import type { ListObjects } from "../../../adapters/kubernetes/collections.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { Expiry } from "../../../controllers/fleet/alerts/server.ts";
import type { Kind, ResourceType } from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import {
  type Diagnosis_Finding,
  Diagnosis_FindingSchema,
} from "../../../proto/gen/batuta/view_pb.ts";
import type { Config } from "../../config/parse_config.ts";
import type { OpenProblem } from "../explain/open_problems.ts";
import { declaredRemedies, fillIn } from "../../../resources/reasons/declared_remedies.ts";
import type { FindMachine } from "../fleet/row.ts";

export type Finding = Diagnosis_Finding;

/** What the doctor knows about the server besides its state. */
export interface DoctorSource {
  readonly config: Config;
  /** The configuration file on the server's host, if the server was started with one. */
  readonly configPath: string | undefined;
  readonly expiries: () => readonly Expiry[];
  /** Lists the objects of a cluster's Kubernetes API, until the signal aborts. */
  readonly listerOf: (cluster: string, signal: AbortSignal) => Promise<ListObjects>;
}

/** The facts for one caller. */
export interface DoctorFacts extends DoctorSource {
  /** Has only what the caller may read. */
  readonly state: StateView;
  /** All kinds that have resources, also those of unknown types. */
  readonly kinds: readonly Kind[];
  /** The open problems that the caller may read. */
  readonly problems: readonly OpenProblem[];
  readonly findMachine: FindMachine;
  /** Whether the caller may read every resource of a type. */
  readonly readsAll: (type: ResourceType) => boolean;
  readonly nowMs: number;
}

/** Without a schedule, a backup counts as recent for this long. */
export const RECENT_MS = 2 * 86_400_000;

interface Details {
  readonly isSerious?: boolean;
  readonly cluster?: string;
  /** Selects among the remedies of the reason's code. */
  readonly when?: string;
  /** The steps of its first remedy, if they depend on more than the cluster's name. */
  readonly commands?: readonly string[];
  /** Who manages the cluster, and would undo a command. */
  readonly owner?: string;
}

/** A finding with the remedies of its code. Those that depend on the state are only described. */
export function findingOf(
  { code, message }: Reason,
  { when, commands: given, owner, ...place }: Details,
): Finding {
  const all = declaredRemedies(code).filter((each) =>
    each.when === undefined || each.when === when
  );
  const plain = all.filter(({ advisor }) => advisor === undefined);
  const [first, ...others] = (plain.length > 0 ? plain : all).map((each) => fillIn(each, place));
  if (first === undefined) return create(Diagnosis_FindingSchema, { code, message, ...place });
  const commands = owner ? [] : [...given ?? [first.command].filter(Boolean)];
  const nextStep = first.description + (owner ? ` Do so through ${owner}, which manages it.` : "");
  const command = commands.join(" &&\n");
  const step = command === first.command
    ? first
    : { ...first, action: "manual", args: [], command };
  const remedies = [{ ...step, description: nextStep }, ...others];
  return create(Diagnosis_FindingSchema, { code, message, nextStep, commands, remedies, ...place });
}

/** The command that sets a key of the server's configuration. Only Admins learn the file's path. */
export function configureCommand(path: string | undefined, key: string, value: unknown): string {
  return sh`batuta configure --config ${path ?? "FILE"} ${`${key}=${value}`}`;
}
