// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that every change goes through: preview, confirmation and progress. @module */

import { useEffect, useLayoutEffect, useRef, useState } from "react";
import { unacknowledgedOf } from "../../../resources/risk/risk.ts";
import { useHost } from "../hooks/host.ts";
import { Meter, Notice } from "../parts/badge.tsx";
import { Button } from "../parts/button.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { Checkbox, Form, TextField } from "../parts/form.tsx";
import { Failure, Loading } from "../parts/load.tsx";
import { visible } from "../text/safe.ts";
import { formatNumber } from "../text/format.ts";
import { applyPreviewedPlan, type Outcome } from "./apply.ts";
import {
  computePreview,
  isSamePreview,
  type PreviewResult,
  weightOf,
  withAcknowledgements,
  wordsToType,
} from "./preview_result.ts";
import { PreviewView } from "./preview_view.tsx";
import { OutcomeView } from "./outcome_view.tsx";
import { ProposeContext, usePropose } from "./propose.ts";
import type { Proposal } from "./proposal.ts";

type Stage =
  | { name: "asking" }
  | { name: "failed"; error: unknown }
  | { name: "shown"; forecast: PreviewResult; isRenewed: boolean }
  | { name: "applying"; forecast: PreviewResult; tried: number }
  | { name: "over"; forecast: PreviewResult; outcomes: readonly Outcome[] };

function useStages(proposal: Proposal) {
  const { api, live, applied } = useHost();
  const [stage, setStage] = useState<Stage>({ name: "asking" });
  const running = useRef<AbortController | undefined>(undefined);
  const stop = (): void => running.current?.abort();
  const advance = async (agreed?: PreviewResult): Promise<void> => {
    if (running.current !== undefined) return;
    const { signal } = running.current = new AbortController();
    setStage(agreed ? { name: "applying", forecast: agreed, tried: 0 } : { name: "asking" });
    try {
      const forecast = proposal.isPause && agreed ||
        await computePreview(api, await proposal.plan(api));
      if (agreed === undefined || !isSamePreview(agreed, forecast)) {
        return setStage({ name: "shown", forecast, isRenewed: agreed !== undefined });
      }
      const accepted = withAcknowledgements(agreed);
      const outcomes = await applyPreviewedPlan(api, accepted, signal, (tried) => {
        if (live.link.get().status === "offline") stop();
        setStage({ name: "applying", forecast: accepted, tried });
      });
      setStage({ name: "over", forecast: accepted, outcomes });
      applied.set(applied.get() + 1);
      if (outcomes.every(({ status }) => status === "made")) proposal.onApplied?.();
    } catch (error) {
      setStage({ name: "failed", error });
    } finally {
      running.current = undefined;
    }
  };
  useEffect(() => void advance(), []);
  useEffect(() => {
    if (stage.name !== "applying") return;
    const warn = (event: Event): void => event.preventDefault();
    addEventListener("beforeunload", warn);
    return () => removeEventListener("beforeunload", warn);
  }, [stage.name]);
  return { stage, advance, stop };
}

/** Previews a proposal, applies it after confirmation, and shows the outcome. */
export function PreviewPanel({ proposal, onClose }: { proposal: Proposal; onClose(): void }) {
  const { stage, advance, stop } = useStages(proposal);
  const propose = usePropose();
  const foot = useRef<HTMLDivElement>(null);
  const isMade = stage.name === "over" && stage.outcomes.every(({ status }) => status === "made");
  const close = (): void => {
    if (stage.name === "applying") return;
    onClose();
    if (isMade) proposal.onDone?.();
  };
  // A button of the progress view, such as Undo, opens its preview in place of this dialog.
  const proposeNext = (next: Proposal): void => {
    close();
    propose(next);
  };
  useLayoutEffect(() => {
    const isWaiting = stage.name === "asking" || stage.name === "applying";
    (isWaiting ? foot.current : foot.current?.querySelector<HTMLElement>("input,button"))?.focus();
  }, [stage.name]);
  return (
    <Dialog title={proposal.title} wide onClose={close}>
      {stage.name === "asking" && (
        <>
          <Loading what="the preview" />
          <p className="muted">Calculating the effects of the change…</p>
        </>
      )}
      {stage.name === "failed" && (
        <Failure what="load the preview; nothing was changed" error={stage.error} />
      )}
      {stage.name === "shown" && stage.isRenewed && (
        <div role="alert">
          <Notice tone="changing" title="Nothing was applied: the state changed after the preview">
            Review the updated preview and confirm again.
          </Notice>
        </div>
      )}
      {(stage.name === "shown" || stage.name === "applying") && (
        <PreviewView forecast={stage.forecast} />
      )}
      {stage.name === "over" && (
        <div
          className="stack"
          onClick={({ target }) =>
            (target as Element).closest("a:not([download],[target])") && onClose()}
        >
          <ProposeContext.Provider value={proposeNext}>
            <OutcomeView forecast={stage.forecast} outcomes={stage.outcomes} />
          </ProposeContext.Provider>
        </div>
      )}
      <div
        className="dialog-foot row end"
        ref={foot}
        tabIndex={-1}
        // Ignore an Enter key still held from the form, so that it cannot confirm an unread
        // preview.
        onKeyDown={(event) => event.repeat && event.key === "Enter" && event.preventDefault()}
      >
        {stage.name === "shown" && (
          <ConfirmForm
            forecast={stage.forecast}
            verb={proposal.verb ?? "Apply"}
            onGiven={() => advance(stage.forecast)}
          />
        )}
        {stage.name === "applying" && (
          <>
            <Meter
              label="Steps completed"
              value={stage.tried}
              max={stage.forecast.plan.steps.length}
            />
            <span>
              {formatNumber(stage.tried)} of {formatNumber(stage.forecast.plan.steps.length)}
            </span>
            <Button label="Stop" run={stop} />
          </>
        )}
        {stage.name === "failed" && <Button label="Try again" run={() => advance()} />}
        {stage.name !== "applying" && (
          <Button
            label={isMade ? "Done" : stage.name === "over" ? "Back" : "Cancel"}
            kind={isMade ? "primary" : undefined}
            run={close}
          />
        )}
      </div>
    </Dialog>
  );
}

function ConfirmForm(
  { forecast, verb, onGiven }: { forecast: PreviewResult; verb: string; onGiven(): void },
) {
  const [typed, setTyped] = useState<Record<number, string>>({});
  const [overwrites, setOverwrites] = useState(false);
  const [acceptsRisks, setAcceptsRisks] = useState(false);
  const blocked = forecast.problems.length > 0 && "The change would be refused" ||
    forecast.plan.steps.length === 0 && "No changes to apply";
  const words = blocked ? [] : wordsToType(forecast).map((word) => visible(word).trim());
  const missing = words.find((word, at) => typed[at]?.trim() !== word);
  const clashes = forecast.clashes.length > 0;
  const hasRisks = !blocked && unacknowledgedOf(forecast).length > 0;
  return (
    <Form
      submit={verb}
      needs="None"
      kind={weightOf(forecast) === "dataLoss" || hasRisks ? "danger" : "primary"}
      onSubmit={onGiven}
      disabled={blocked || clashes && !overwrites && "Another user has changed this resource" ||
        hasRisks && !acceptsRisks && "Acknowledge the risks first" ||
        missing !== undefined && `Type ${missing} first`}
    >
      {clashes && (
        <Checkbox label="Overwrite their change" value={overwrites} onChange={setOverwrites} />
      )}
      {hasRisks && (
        <Checkbox label="Acknowledge the risks" value={acceptsRisks} onChange={setAcceptsRisks} />
      )}
      {words.map((word, at) => (
        <TextField
          key={at}
          label={`Type ${word} to confirm`}
          value={typed[at] ?? ""}
          onChange={(text) => setTyped({ ...typed, [at]: text })}
        />
      ))}
    </Form>
  );
}
