// SPDX-License-Identifier: AGPL-3.0-or-later

/** The form that creates or edits a schedule for a drift check, a scenario, a command or a destiny. @module */

import { useState } from "react";
import { path, useShell } from "../../core/hooks/shell.ts";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Checkbox, Form, Select, TextField } from "../../core/parts/form.tsx";
import { Page } from "../../core/parts/page.tsx";
import type { Cadence } from "../api/replies.ts";
import { useDenial, useQuery } from "../api/session.ts";
import { editsOf } from "../input/draft.ts";
import { InputFields } from "../input/fields.tsx";
import { useInput } from "../input/typed_input.ts";
import { Fetched } from "../parts/fetched.tsx";
import { Refusal, useSubmission } from "../parts/submit.tsx";
import { parseList } from "../parts/values.tsx";
import { actionNameOf, type Choices, choicesOf, recipeOf, useAction } from "./choices.ts";
import { targetsHosts } from "./describe.ts";
import { useTiming } from "./timing_fields.tsx";

const HELP = "soul-stack/commands-and-schedules";
const SCHEDULES = { label: "Schedules", to: "/schedules" };

const KINDS = [
  { value: "drift", label: "Check incarnations for drift", permission: "incarnation.check-drift" },
  { value: "scenario", label: "Run a scenario on incarnations", permission: "incarnation.run" },
  { value: "command", label: "Run a shell command on hosts", permission: "errand.run" },
  { value: "push", label: "Apply a destiny (task list) to hosts", permission: "push.apply" },
];

export function CreateScheduleScreen() {
  return (
    <Page
      title="Create schedule"
      crumbs={[SCHEDULES]}
      summary="Its jobs run with your permissions"
      help={HELP}
    >
      <ScheduleForm />
    </Page>
  );
}

export function EditScheduleScreen({ params: [id = ""] }: { params: readonly string[] }) {
  const remote = useQuery<Cadence>(path`/cadences/${id}?with_version=true`, false);
  return (
    <Page
      title="Edit schedule"
      crumbs={[SCHEDULES, { label: remote.value?.name ?? "Schedule", to: path`/schedules/${id}` }]}
      summary={remote.value &&
        `Its jobs run as ${remote.value.run_as_aid}. Saving any change can make them run with your permissions, on all matching targets that these cover.`}
      help={HELP}
    >
      <Fetched of={remote} what="this schedule">
        {(cadence) => <ScheduleForm before={cadence} />}
      </Fetched>
    </Page>
  );
}

function ScheduleForm({ before }: { before?: Cadence }) {
  const { navigate } = useShell();
  const [denial, submission] = [useDenial(), useSubmission()];
  const timing = useTiming(before, submission.errorAt);
  const [form, setForm] = useState(choicesOf(before));
  const bind: Bind = (key) => ({
    value: form[key],
    error: submission.errorAt(key),
    onChange: (value: string) => setForm({ ...form, [key]: value }),
  });
  const { kind } = form;
  const { services, scenarios, scenario, failure, contract } = useAction(form, !before);
  const chosen = { ...form, scenario: scenario?.name ?? form.scenario };
  const fields = { ...timing.value, ...recipeOf(chosen) };
  const [opened] = useState({ fields, action: actionNameOf(chosen) });
  const keepsAction = before !== undefined && actionNameOf(chosen) === opened.action;
  const stored = before?.command === undefined ? before?.input : { cmd: before.command };
  const input = useInput(actionNameOf(chosen), contract, keepsAction ? { current: stored } : {});
  const save = (): void =>
    submission.send(async (client) => {
      const { cadence_id } = before
        ? await client.send<Cadence>("PATCH", path`/cadences/${before.cadence_id}`, {
          // The Keeper itself drops the timing of the other kind.
          ...Object.fromEntries(
            Object.entries(editsOf(opened.fields, fields)).filter(([key, value]) =>
              value !== null || key === "batch" || key === "max_failures"
            ),
          ),
          ...keepsAction ? { input_changes: input.edits() } : { input: input.value() },
          version: before.version,
        })
        : await client.send<Cadence>("POST", "/cadences", { ...fields, input: input.value() });
      navigate(path`/schedules/${cadence_id}`);
    });
  // Without its fields, the request would lack what was typed into them.
  const lacksFields = !contract &&
    (input.drafts.has(actionNameOf(chosen)) || kind === "scenario" && !keepsAction);
  const hasTarget = !targetsHosts(kind) || parseList(`${form.names} ${form.covens}`) ||
    before?.target.all;
  const disabled = submission.busy || denial(before ? "cadence.update" : "cadence.create") ||
    denial(KINDS.find(({ value }) => value === kind)?.permission ?? "") ||
    lacksFields &&
      (kind === "push"
        ? "The destiny is not loaded"
        : "Choose a service and one of its scenarios") ||
    !hasTarget && "Name the hosts, or their covens";
  return (
    <Form submit={before ? "Save" : "Create"} disabled={disabled} onSubmit={save}>
      <Columns aside={<Card title="Schedule">{timing.fields}</Card>}>
        <Card title="Action">
          <Select
            {...bind("kind")}
            label="Action"
            options={KINDS.filter(({ value }) => !before || value === kind)}
          />
          {!targetsHosts(kind) && (
            <Select
              {...bind("service")}
              label="Service"
              options={[
                { value: "", label: kind === "drift" || before ? "All services" : "Choose…" },
                ...services,
              ]}
            />
          )}
          {kind === "scenario" && scenarios.length > 0 && (
            <Select
              {...bind("scenario")}
              label="Scenario"
              hint={scenario?.description}
              value={chosen.scenario}
              options={scenarios}
            />
          )}
          {kind === "push" && (
            <TextField
              {...bind("destiny")}
              label="Destiny"
              required
              hint="NAME@REF, such as nginx@v1.2.0"
            />
          )}
          {failure && <Fetched<unknown> of={failure} what="the input fields">{() => null}</Fetched>}
          {scenario?.name === "converge" && (
            <p className="muted">An empty field keeps the value that each incarnation has.</p>
          )}
          {keepsAction && !stored && (
            <p className="muted">The stored input is not shown. An empty field keeps its value.</p>
          )}
          {contract && (
            <InputFields key={actionNameOf(chosen)} {...input.fields} submission={submission} />
          )}
          {(kind === "scenario" || kind === "push") && (
            <Checkbox
              label="Check mode"
              hint="Shows what would change, and changes nothing"
              value={form.isDry}
              onChange={(isDry) => setForm({ ...form, isDry })}
            />
          )}
        </Card>
        <Targets noun={targetsHosts(kind) ? "hosts" : "incarnations"} bind={bind} />
      </Columns>
      <Refusal
        what={before ? "save the schedule" : "create the schedule"}
        error={submission.error}
      />
    </Form>
  );
}

type Bind = (
  key: Exclude<keyof Choices, "isDry">,
) => { value: string; error: string | undefined; onChange(value: string): void };

function Targets({ noun, bind }: { noun: string; bind: Bind }) {
  return (
    <Card title="Targets" summary={`Each job selects the ${noun} that meet all conditions`}>
      <div className="pair">
        <TextField
          {...bind("names")}
          label={`Only these ${noun}`}
          hint="Names, separated by commas"
        />
        <TextField {...bind("covens")} label="Only with these covens" />
        <TextField
          {...bind("batch")}
          label="Batch size"
          hint="Targets at a time, such as 5 or 25%"
        />
        <TextField
          {...bind("max_failures")}
          label="Maximum failures"
          hint="No more targets start after this many failed"
        />
      </div>
    </Card>
  );
}
