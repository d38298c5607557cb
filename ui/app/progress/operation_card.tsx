// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows one operation as the server describes it, on a cluster's page and in dialogs. @module */

import { aboutDuration } from "../../../lib/base/words.ts";
import type {
  Operation,
  Operation_Action as Offer,
  Operation_Change as Change,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { path } from "../../core/hooks/shell.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { type Action, Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import type { IconName } from "../../core/parts/icon.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { capitalize, count } from "../../core/text/format.ts";
import { Fold, Problem } from "../../core/why/why.tsx";
import { clusterOperatorRole, useMembers } from "../cluster/cluster_view.ts";
import { proposalOfOffer } from "./action_proposals.ts";
import { ElapsedTime } from "./elapsed_time.tsx";
import { type ControlOf, MachineBar, MachineList } from "./machine_list.tsx";
import { describePhase, toneOfPhase } from "./phases.ts";
import { Steps } from "./steps.tsx";
import "./rollout.css";

const MAX_CHANGES = 3;
const MAX_FAULTS = 5;

const ICONS: Readonly<Record<string, IconName>> = {
  "pause": "pause",
  "pause-rollout": "pause",
  "resume": "play",
  "resume-all": "play",
  "resume-rollout": "play",
  "start-now": "play",
  "undo": "history",
  "revert": "history",
  "abort-upgrade": "history",
  "retry-patches": "play",
  "retry-upgrade": "play",
};

interface CardProps {
  readonly cluster: string;
  readonly operation: Operation;
  readonly secondsLeft: number;
  /** They follow the actions that the server offers. */
  readonly links: readonly Action[];
  readonly controlOf: ControlOf;
}

/** Returns a function that makes a button of an offer, unless its kind is unknown. */
function useOffers(cluster: string): (offer: Offer) => Action[] {
  const propose = usePropose();
  const members = useMembers(cluster).value;
  return (offer) => {
    const proposal = proposalOfOffer(cluster, offer, members ?? []);
    return proposal === undefined ? [] : [{
      label: offer.label,
      icon: ICONS[offer.kind],
      needs: offer.operation?.all ? "Operator" : clusterOperatorRole(cluster),
      disabled: members === undefined && offer.targets.length > 0 && "The machines are loading",
      run: () => propose(proposal),
    }];
  };
}

function groupOf({ kind, isRemedy }: Offer): "remedies" | "common" | "rare" {
  if (isRemedy) return "remedies";
  return kind === "pause-rollout" ? "rare" : "common";
}

/** Renders an operation as a card. */
export function OperationCard({ cluster, operation, secondsLeft, links, controlOf }: CardProps) {
  const { kind, title, phase, detail, changes, machines, obstacle, actions } = operation;
  const buttonsOf = useOffers(cluster);
  const named = useNamesIn([detail]);
  const { remedies = [], common = [], rare = [] } = Object.groupBy(actions, groupOf);
  const buttonOf = (command: string) => {
    const [button] = remedies.filter((offer) => offer.command === command).flatMap(buttonsOf);
    const kind = command === obstacle?.remedies[0]?.command ? "primary" : undefined;
    return button && (
      <div>
        <Button {...button} kind={kind} />
      </div>
    );
  };
  const isAtRest = phase === "watching" || phase === "queued";
  const list = <MachineList operation={operation} controlOf={controlOf} />;
  return (
    <Card
      title={title}
      summary={<Badge pill tone={toneOfPhase(phase)}>{describePhase(phase)}</Badge>}
      actions={[...common.flatMap(buttonsOf), ...links, ...rare.flatMap(buttonsOf)]}
      buttons={3}
    >
      <div className="rollout-facts">
        <Summary operation={operation} secondsLeft={secondsLeft} />
        {changes.slice(0, MAX_CHANGES).map((change) => (
          <ChangeLine key={change.type + change.id} cluster={cluster} change={change} />
        ))}
        {changes.length > MAX_CHANGES && (
          <Link to={path`/changes?cluster=${cluster}`}>
            {count(changes.length - MAX_CHANGES, "more change")}
          </Link>
        )}
      </div>
      {obstacle && (
        <div role={phase === "paused" ? "status" : "alert"}>
          <ul className={`notice fault ${toneOfPhase(phase)}`} aria-label="Blocker">
            <Problem
              obstacle={obstacle}
              headline={operation.headline}
              isInHeadline={phase === "blocked" || phase === "paused"}
              buttonOf={buttonOf}
            />
          </ul>
        </div>
      )}
      <OtherFaults operation={operation} />
      {isRollout(kind) && !isAtRest && machines.length > 1 && <MachineBar operation={operation} />}
      {kind !== "config" && <Steps operation={operation} />}
      {detail && !isAtRest && !obstacle && (
        <p className="muted">
          <Text value={named(detail)} />
        </p>
      )}
      {phase === "watching" && <Fold title="Machines">{list}</Fold>}
      {!isAtRest && machines.length > 0 && list}
    </Card>
  );
}

function Summary({ operation, secondsLeft }: Pick<CardProps, "operation" | "secondsLeft">) {
  const { summary, phase, startedMs, watchUntilMs } = operation;
  return (
    <div className="row dotted">
      {/* The headline of a failure counts the machines. */}
      {phase !== "failed" && phase !== "rolled-back" && (
        <strong className="rollout-summary">
          <Text value={capitalize(summary)} />
        </strong>
      )}
      {secondsLeft > 0 && <span>{aboutDuration(secondsLeft)} left</span>}
      {phase === "watching"
        ? (
          <span className="muted">
            watched for late failures, which ends <Time ms={watchUntilMs} />
          </span>
        )
        : startedMs > 0 && phase !== "queued" && (
          <span className="muted">
            started <ElapsedTime sinceMs={startedMs} /> ago
          </span>
        )}
    </div>
  );
}

function ChangeLine({ cluster, change }: { readonly cluster: string; readonly change: Change }) {
  const { type, id, name, verb, number, author, manager, timeMs } = change;
  const isPatch = type === ConfigPatch.type;
  const by = author || manager;
  return (
    <div className="row dotted muted">
      <span>
        {isPatch ? "Patch " : "Requested"}
        {isPatch && (
          <>
            {verb === "deleted"
              ? <Text value={name} />
              : <Link to={path`/clusters/${cluster}/config?patch=${id}`}>{name}</Link>} {verb}
          </>
        )}
        {by && <Text value={` by ${by}`} />}, <Time ms={timeMs} />
      </span>
      {number > 0n && (
        <span>
          <Link to={path`/changes?change=${String(number)}`}>Show the change</Link>
        </span>
      )}
    </div>
  );
}

/** The faults of the steps. Beside a blocker, they are mostly its consequences. */
function OtherFaults({ operation: { steps, obstacle } }: Pick<CardProps, "operation">) {
  const faults = steps.flatMap(({ label, faults }) => faults.map((fault) => ({ label, fault })))
    .filter(({ fault }) => fault.code !== obstacle?.code);
  if (faults.length === 0) return null;
  const list = (
    <ul className="list notice fault" aria-label="Other problems">
      {faults.slice(0, MAX_FAULTS).map(({ label, fault }) => (
        <Problem key={fault.code + fault.reason} obstacle={fault} context={label} />
      ))}
      {faults.length > MAX_FAULTS && <li className="muted">Choose “Why?” to see all problems.</li>}
    </ul>
  );
  if (obstacle === undefined) return list;
  return <Fold title={count(faults.length, "other problem")}>{list}</Fold>;
}
