// SPDX-License-Identifier: AGPL-3.0-or-later

/** The form that creates a schedule for a drift check, a scenario, a command or a destiny. @module */

import { useMemo, useState } from "react";
import { useDebounced } from "../../core/hooks/debounced.ts";
import { path, useShell } from "../../core/hooks/shell.ts";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Checkbox, Form, Select, TextField } from "../../core/parts/form.tsx";
import { Page } from "../../core/parts/page.tsx";
import type { Cadence, Contract, Incarnation, Listing } from "../api/replies.ts";
import { useDenial, useQuery } from "../api/session.ts";
import { InputFields } from "../input/fields.tsx";
import { chooseScenario, useInput, useScenarios } from "../input/scenarios.ts";
import { Fetched } from "../parts/fetched.tsx";
import { Refusal, useSubmission } from "../parts/submit.tsx";
import { parseList } from "../parts/values.tsx";
import { targetsHosts } from "./describe.ts";
import { useTiming } from "./timing_fields.tsx";

const KINDS = [
  { value: "drift", label: "Check incarnations for drift", permission: "incarnation.check-drift" },
  { value: "scenario", label: "Run a scenario on incarnations", permission: "incarnation.run" },
  { value: "command", label: "Run a shell command on hosts", permission: "errand.run" },
  { value: "push", label: "Apply a destiny (task list) to hosts", permission: "push.apply" },
];

const COMMAND: Contract = {
  cmd: { type: "string", required: true, description: "The shell command" },
};

const BLANK = {
  kind: "drift",
  service: "",
  names: "",
  covens: "",
  scenario: "",
  destiny: "",
  batch: "",
  max_failures: "",
};

type Choices = typeof BLANK;

function targetOf({ kind, service, names, covens }: Choices): object {
  const [named, coven] = [names, covens].map((text) => parseList(text.toLowerCase()));
  const target = targetsHosts(kind)
    ? { sids: named, coven }
    : { incarnations: named, coven, service: service || undefined };
  return Object.values(target).some(Boolean) ? target : { all: true };
}

/** A field of `converge` that stays empty keeps the value of each incarnation, not a default. */
function asChanges(contract: Contract): Contract {
  return Object.fromEntries(
    Object.entries(contract).map(([name, { default: _, properties, ...field }]) => [name, {
      ...field,
      required: false,
      has_default: false,
      ...properties && { properties: asChanges(properties) },
    }]),
  );
}

/** Loads the contract of the chosen scenario or destiny. */
function useAction({ kind, service, names, scenario: wanted, destiny }: Choices) {
  const incarnations = useQuery<Listing<Incarnation>>(
    targetsHosts(kind) ? undefined : "/incarnations?limit=1000",
    false,
  );
  const all = incarnations.value?.items ?? [];
  // An incarnation has the scenarios of its own version, which may be older than the service's.
  const ofService = all.filter((each) => each.service === service);
  const first = ofService.find(({ name }) => parseList(names)?.includes(name)) ?? ofService[0];
  const scenarios = useScenarios("incarnations", kind === "scenario" ? first?.name : undefined);
  const scenario = chooseScenario(scenarios.value?.items ?? [], wanted);
  const [, name, ref] = /^([^@]+)@(.+)$/.exec(useDebounced(destiny).trim()) ?? [];
  const described = useQuery<{ input_schema: Contract }>(
    kind === "push" && name && ref ? path`/destinies/${name}?ref=${ref}` : undefined,
    false,
  );
  const ofScenario = useMemo(
    () => scenario?.name === "converge" ? asChanges(scenario.input_schema) : scenario?.input_schema,
    [scenario],
  );
  return {
    services: [...new Set(all.map((each) => each.service))].sort(),
    scenarios: scenarios.value?.items ?? [],
    scenario,
    failure: [scenarios, described].find(({ error }) => error !== undefined),
    contract: kind === "command"
      ? COMMAND
      : kind === "push"
      ? described.value?.input_schema
      : ofScenario,
  };
}

export function CreateScheduleScreen() {
  const { navigate } = useShell();
  const [denial, submission] = [useDenial(), useSubmission()];
  const timing = useTiming(undefined, submission.errorAt);
  const [form, setForm] = useState(BLANK);
  const [isDry, setDry] = useState(false);
  const bind = (key: keyof Choices) => ({
    value: form[key],
    error: submission.errorAt(key),
    onChange: (value: string) => setForm({ ...form, [key]: value }),
  });
  const { kind } = form;
  const { services, scenarios, scenario, failure, contract } = useAction(form);
  const input = useInput(contract);
  const noun = targetsHosts(kind) ? "hosts" : "incarnations";
  const create = (): void =>
    submission.send(async (client) => {
      const { cadence_id } = await client.send<Cadence>("POST", "/cadences", {
        ...timing.value,
        kind,
        target: targetOf(form),
        input: input.value(),
        batch: form.batch.trim() || undefined,
        max_failures: form.max_failures.trim() || undefined,
        ...kind === "scenario" && { scenario_name: scenario?.name, dry_run: isDry },
        ...kind === "push" && { destiny: form.destiny, dry_run: isDry },
        ...kind === "command" && { module: "core.cmd.shell" },
      });
      navigate(path`/schedules/${cadence_id}`);
    });
  const disabled = submission.busy || denial("cadence.create") ||
    denial(KINDS.find(({ value }) => value === kind)?.permission ?? "") ||
    kind === "scenario" && !scenario && "Choose a service and a scenario" ||
    targetsHosts(kind) && !parseList(`${form.names} ${form.covens}`) &&
      "Name the hosts, or their covens";
  return (
    <Page
      title="Create schedule"
      crumbs={[{ label: "Schedules", to: "/schedules" }]}
      summary="Its jobs run with your permissions"
      help="soul-stack/commands-and-schedules"
    >
      <Form submit="Create" disabled={disabled} onSubmit={create}>
        <Columns aside={<Card title="Schedule">{timing.fields}</Card>}>
          <Card title="Action">
            <Select {...bind("kind")} label="Action" options={KINDS} />
            {!targetsHosts(kind) && (
              <Select
                {...bind("service")}
                label="Service"
                options={[
                  { value: "", label: kind === "drift" ? "All services" : "Choose…" },
                  ...services,
                ]}
              />
            )}
            {scenario && (
              <Select
                {...bind("scenario")}
                label="Scenario"
                hint={scenario.description}
                value={scenario.name}
                options={scenarios.map(({ name }) => name)}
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
            {failure && (
              <Fetched<unknown> of={failure} what="the input fields">{() => null}</Fetched>
            )}
            {scenario?.name === "converge" && (
              <p className="muted">An empty field keeps the value that each incarnation has.</p>
            )}
            {contract && <InputFields {...input.fields} submission={submission} />}
            {(kind === "scenario" || kind === "push") && (
              <Checkbox
                label="Check mode"
                hint="Shows what would change, and changes nothing"
                value={isDry}
                onChange={setDry}
              />
            )}
          </Card>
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
        </Columns>
        <Refusal what="create the schedule" error={submission.error} />
      </Form>
    </Page>
  );
}
