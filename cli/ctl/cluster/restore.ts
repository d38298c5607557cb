// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster restore` and `recover`: run a dry run, ask for confirmation, then restore etcd. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh, shellWord } from "../../../lib/base/shell.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type { EtcdBackupSpec } from "../../../proto/gen/omni/specs_pb.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, putResource } from "../../../lib/cosi/typed.ts";
import {
  type EtcdRecoveryAnswer,
  type EtcdRecoverySpec,
  type EtcdRecoveryStatusSpec,
  EtcdRecoveryStatusSpec_Phase as Phase,
} from "../../../proto/gen/batuta/recovery_pb.ts";
import {
  EtcdRecovery,
  EtcdRecoveryStatus,
  isRestoring,
} from "../../../resources/backup/etcd_recovery.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import { listBackups } from "./backup.ts";
import { getCluster } from "./list.ts";
import { confirm, type ConfirmOptions, willAsk } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { findLateness } from "../deadline.ts";
import { type HostNames, readHostNames, resolveMachine } from "../machine/name.ts";
import { readList } from "../usage.ts";
import { oneLine, wordsOf } from "../../../lib/base/words.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { unfinished, waitFor } from "../wait.ts";
import { whileRunning } from "./running.ts";

interface RestoreOptions extends ConnectOptions, ConfirmOptions {
  readonly dryRun?: boolean;
  readonly copy?: boolean;
  readonly restart?: boolean;
  readonly from?: string;
  readonly without?: readonly string[];
  readonly confirm?: string;
}

type RecoveryRequest = Pick<
  EtcdRecoverySpec,
  "snapshot" | "source" | "without" | "noCopy" | "dryRun" | "isLatest" | "restart"
>;

const LATEST = "latest";
const CONTROLLER = "backup.EtcdRecoveryStatusController";
const WITHOUT_LIMIT = { untilMs: Infinity, timeout: unfinished("The etcd restore") };

/** Restores etcd from a backup or, without a backup, from a surviving member. */
export async function runClusterRestore(
  word: string,
  backup: string | undefined,
  options: RestoreOptions,
): Promise<void> {
  await withState(options, async (state) => {
    const id = await getCluster(state, word);
    const skipped = readList(options.without);
    const recovery = {
      snapshot: backup === undefined ? "" : await resolveBackup(state, id, backup),
      source: options.from === undefined ? "" : await resolveMachine(state, options.from),
      without: await Promise.all(skipped.map((name) => resolveMachine(state, name))),
      noCopy: options.copy === false,
      isLatest: backup?.trim().toLowerCase() === LATEST,
      restart: options.restart === true,
    };
    const names = await readHostNames(state);
    const show = (text: string): string => oneLine(names.inText(text));
    const preview = await ask(state, id, { ...recovery, dryRun: true });
    console.log(["Control planes:", ...preview.findings.map(show)].join("\n  "));
    requireAccepted(id, preview, names);
    console.log(
      ["Plan:", ...preview.steps.map((step, at) => `${at + 1}. ${show(step)}`)].join("\n  "),
    );
    if (options.dryRun) return console.log("Dry run: nothing was changed");
    if (preview.isRunning) {
      console.log("To start it again instead, add --restart");
      return await follow(state, id, names);
    }
    if (options.confirm === undefined && (options.yes || willAsk(options))) {
      await confirm({ question: `Replace the etcd data of cluster ${id}?`, name: id }, options);
    } else if (options.confirm?.trim() !== id) {
      throw new CodedError(
        "cancelled",
        `Nothing was changed: run the command in a terminal, or add --confirm ${shellWord(id)}`,
      );
    }
    requireAccepted(id, await ask(state, id, { ...recovery, dryRun: false }), names);
    await follow(state, id, names);
  });
}

async function resolveBackup(state: State, cluster: string, word: string): Promise<string> {
  const name = word.trim().toLowerCase();
  if (name === LATEST) return await findLatest(state, cluster);
  // The backup location may contain a file that the server has not listed yet.
  const digits = /^([0-9a-f]{16})(?:\.snapshot)?$/.exec(name)?.[1];
  if (digits !== undefined) return `${digits.toUpperCase()}.snapshot`;
  const found = (await listBackups(state, cluster)).find(({ metadata }) =>
    metadata.id.toLowerCase() === name
  );
  if (found !== undefined) return found.spec.snapshot;
  throw new CodedError(
    "notFound",
    `Cluster "${cluster}" has no backup ${
      JSON.stringify(word)
    }: see "${sh`batuta ctl backup list ${cluster}`}"`,
  );
}

/** The word keeps its meaning while its restore runs, although a newer backup may be taken. */
async function findLatest(state: State, cluster: string): Promise<string> {
  const run = (await findResource(state, EtcdRecoveryStatus, cluster))?.spec;
  if (run?.isLatest && isRestoring(run.phase)) return run.snapshot;
  const backups = (await listBackups(state, cluster)).map(({ spec }) => spec);
  const list = sh`batuta ctl backup list ${cluster}`;
  const listError = backups[0]?.listError;
  if (listError) {
    throw new CodedError(
      "unavailable",
      `Cannot tell which backup is the latest: ${oneLine(listError)}; name one from "${list}"`,
    );
  }
  const latest = withoutReplaced(backups, run).find(({ isSafetyCopy }) => !isSafetyCopy);
  if (latest !== undefined) return latest.snapshot;
  throw new CodedError(
    "notFound",
    backups.length === 0
      ? `Cluster "${cluster}" has no backup "${LATEST}": see "${list}"`
      : `Cluster "${cluster}" has only safety copies and data that a restore has replaced, which may be damaged: name one from "${list}"`,
  );
}

/** Leaves out the backups of the data that the last restore has replaced. The newest comes first. */
function withoutReplaced(
  backups: readonly EtcdBackupSpec[],
  run: EtcdRecoveryStatusSpec | undefined,
): readonly EtcdBackupSpec[] {
  if (run === undefined || run.phase !== Phase.DONE && !isRestoring(run.phase)) return backups;
  // A recovery keeps the present data.
  if (run.snapshot === run.saved) return backups;
  const timeOf = (name: string): number =>
    instantMs(backups.find(({ snapshot }) => snapshot === name)?.createdAt);
  const [fromMs, toMs] = [
    timeOf(run.snapshot),
    Math.max(instantMs(run.started), timeOf(run.saved)),
  ];
  return backups.filter(({ createdAt }) =>
    instantMs(createdAt) <= fromMs || instantMs(createdAt) > toMs
  );
}

async function ask(
  state: State,
  id: string,
  recovery: RecoveryRequest,
): Promise<EtcdRecoveryAnswer> {
  const request = crypto.randomUUID();
  await putResource(state, EtcdRecovery, {
    id,
    spec: { ...recovery, request },
    labels: { [LABEL_CLUSTER]: id },
  });
  return await waitFor(state, {
    ...WITHOUT_LIMIT,
    isReached: whileRunning(id, async (state) => {
      const given = (await findResource(state, EtcdRecoveryStatus, id))?.spec.answer;
      if (given?.request === request) return given;
      if ((await findResource(state, EtcdRecovery, id))?.spec.request === request) return undefined;
      throw new CodedError(
        "conflict",
        `Another etcd restore request replaced this one: see "${sh`batuta ctl get etcdrecoverystatus ${id} -o yaml`}"`,
      );
    }),
  });
}

function requireAccepted(id: string, { problems }: EtcdRecoveryAnswer, names: HostNames): void {
  if (problems.length === 0) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot restore etcd of cluster "${id}": ${oneLine(names.inText(problems.join("; ")))}`,
  );
}

async function follow(state: State, id: string, names: HostNames): Promise<void> {
  let reason = "";
  const end = await waitFor(state, {
    ...WITHOUT_LIMIT,
    isReached: whileRunning(id, async (state, say) => {
      const run = (await findResource(state, EtcdRecoveryStatus, id))?.spec;
      if (run === undefined || run.phase === Phase.DONE || run.phase === Phase.ABANDONED) {
        return run;
      }
      const wait = await findResource(state, ControllerWait, `${CONTROLLER}/${id}`);
      reason = wait?.spec.state === "failing" ? wait.spec.reason : run.reason;
      say(`${wordsOf(Phase[run.phase])}${reason && `: ${names.inText(reason)}`}`);
      return undefined;
    }),
    findStop: (state) =>
      findLateness(state, { cluster: id, type: EtcdRecoveryStatus, id }, (late) => {
        const cause = oneLine(names.inText([reason, late].filter(Boolean).join("; ")));
        return `The etcd restore needs a person: ${cause}; it continues on the server`;
      }),
  });
  if (end.phase === Phase.ABANDONED) {
    throw new CodedError(
      "aborted",
      `The etcd restore was abandoned: ${oneLine(names.inText(end.reason))}`,
    );
  }
  console.log(`etcd of ${id} was restored from ${end.snapshot}`);
  if (end.saved && end.saved !== end.snapshot) {
    console.log(`the previous etcd data is saved as backup ${end.saved}`);
  }
  if (end.missedKubelets.length > 0) {
    console.log(
      `restart the kubelet on these machines, or reboot them: ${
        names.inText(end.missedKubelets.join(", "))
      }`,
    );
  }
  if (end.stale.length > 0) {
    console.log(
      `power on these control planes one at a time, or remove them from the cluster: ${
        names.inText(end.stale.join(", "))
      }`,
    );
  }
}
