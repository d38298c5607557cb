// SPDX-License-Identifier: AGPL-3.0-or-later

/** Generates the fields of a form from an input contract. @module */

import { type ReactNode, useState } from "react";
import { REDACTED } from "../../../lib/base/redact.ts";
import { Button } from "../../core/parts/button.tsx";
import { Checkbox, Select, TextArea, TextField } from "../../core/parts/form.tsx";
import { Text } from "../../core/parts/text.tsx";
import { visible } from "../../core/text/safe.ts";
import type { Contract, Field } from "../api/replies.ts";
import type { Submission } from "../parts/submit.tsx";
import { formatValue, isReference } from "../parts/values.tsx";
import {
  blankOf,
  type Draft,
  entryFieldOf,
  isSingle,
  type ObjectDraft,
  propertyOf,
  textOf,
} from "./draft.ts";
import { hintOf } from "./hint.ts";

interface EditorProps<D> {
  field: Field;
  /** The path of the value in the Keeper's errors, such as `$.users[1].name`. */
  path: string;
  label: string;
  draft: D;
  onChange(draft: D): void;
  submission: Submission;
}

/** The fields of a contract. */
export function InputFields({ contract, ...props }: {
  contract: Contract;
  draft: ObjectDraft;
  onChange(draft: ObjectDraft): void;
  submission: Submission;
}) {
  if (Object.keys(contract).length === 0) return <p className="muted">No input is needed.</p>;
  return (
    <Properties {...props} field={{ type: "object", properties: contract }} path="$" label="" />
  );
}

function Editor({ draft, ...given }: EditorProps<Draft>) {
  const { field, path, label, submission } = given;
  const onChange = (next: Draft): void => {
    submission.dismiss(path);
    given.onChange(next);
  };
  const props = { ...given, onChange };
  if (isSingle(field)) return <Single {...props} draft={typeof draft === "string" ? draft : ""} />;
  const [error, hint] = [submission.errorAt(path), hintOf(field)];
  const isOptional = !field.required && field.default === undefined && !path.endsWith("]");
  const parts = typeof draft === "object" ? draft : undefined;
  return (
    <fieldset className="input-group stack">
      <legend>
        <Text value={label} />
      </legend>
      {(error || hint) && (
        <small className={error ? "wrong" : "muted"}>
          <Text value={error || hint} />
        </small>
      )}
      {parts && "properties" in parts
        ? <Properties {...props} draft={parts} />
        : field.type === "array"
        ? <Items {...props} draft={parts ?? []} />
        : <Button label={`Set ${label}`} run={() => onChange(blankOf(field))} />}
      {isOptional && parts && (
        <Button
          kind="quiet"
          label={`Unset ${label}`}
          run={() => onChange(undefined)}
        />
      )}
    </fieldset>
  );
}

/** The parts of a secret list or object are secret too. */
function within({ secret }: Field, part: Field): Field {
  return secret ? { ...part, secret } : part;
}

function Removable(
  { label, onRemove, children }: { label: string; onRemove(): void; children: ReactNode },
) {
  return (
    <div className="input-item">
      {children}
      <button
        type="button"
        className="button quiet"
        aria-label={visible(`Remove ${label}`)}
        onClick={onRemove}
      >
        Remove
      </button>
    </div>
  );
}

function Items({ field, path, label, draft, onChange, submission }: EditorProps<readonly Draft[]>) {
  const item = within(field, field.items ?? { type: "any" });
  return (
    <>
      {draft.map((each, index) => (
        <Removable
          key={index}
          label={`${label} ${index + 1}`}
          onRemove={() => onChange(draft.toSpliced(index, 1))}
        >
          <Editor
            field={item}
            path={`${path}[${index}]`}
            label={`${label} ${index + 1}`}
            draft={each}
            onChange={(next) => onChange(draft.with(index, next))}
            submission={submission}
          />
        </Removable>
      ))}
      <Button
        label={`Add to ${label}`}
        disabled={draft.length >= (field.max_items ?? Infinity) &&
          `The list may have at most ${field.max_items} items`}
        run={() => onChange([...draft, blankOf(item)])}
      />
    </>
  );
}

function Properties({ field, path, label, draft, onChange, submission }: EditorProps<ObjectDraft>) {
  const [{ properties, entries }, other] = [draft, entryFieldOf(field)];
  const setEntries = (entries: ObjectDraft["entries"]): void => onChange({ properties, entries });
  return (
    <>
      {Object.entries(field.properties ?? {}).map(([name, each]) => (
        <Editor
          key={name}
          field={within(field, each)}
          path={`${path}.${name}`}
          label={name}
          draft={propertyOf(properties, name)}
          onChange={(next) => onChange({ entries, properties: { ...properties, [name]: next } })}
          submission={submission}
        />
      ))}
      {other && entries.map(([key, value], index) => (
        <Removable
          key={index}
          label={`${label} entry ${index + 1}`}
          onRemove={() => setEntries(entries.toSpliced(index, 1))}
        >
          <TextField
            label={`${label} key ${index + 1}`}
            value={key}
            required={Boolean(value)}
            error={entries.slice(index + 1).some(([later]) => later.trim() === key.trim()) &&
              key !== "" && "A later entry has the same key, and replaces this one"}
            onChange={(next) => setEntries(entries.with(index, [next, value]))}
          />
          <Editor
            field={within(field, other)}
            path={`${path}.${key.trim()}`}
            label={`${label} value ${index + 1}`}
            draft={value}
            onChange={(next) => setEntries(entries.with(index, [key, next]))}
            submission={submission}
          />
        </Removable>
      ))}
      {other && (
        <Button
          kind={Object.keys(properties).length > 0 ? "quiet" : undefined}
          label={`Add a key to ${label}`}
          run={() => setEntries([...entries, ["", blankOf(other)]])}
        />
      )}
    </>
  );
}

function Single({ field, path, label, draft, onChange, submission }: EditorProps<string>) {
  const [hasLines, setHasLines] = useState(false);
  if (!hasLines && draft.includes("\n")) setHasLines(true);
  const [isStored, setStored] = useState(false);
  // An item of a list can take the place of another.
  if (draft === REDACTED ? !isStored : draft === "" && isStored) setStored(!isStored);
  const props = { label, hint: hintOf(field), error: submission.errorAt(path) };
  if (field.type === "boolean" && field.default !== undefined && !field.enum && draft !== "") {
    return <Checkbox {...props} value={draft === "true"} onChange={(is) => onChange(String(is))} />;
  }
  const choices = field.enum ?? (field.type === "boolean" ? [true, false] : undefined);
  if (choices !== undefined) {
    const options = choices.map((one) => ({ value: textOf(field, one), label: formatValue(one) }));
    if (!options.some(({ value }) => value === draft)) {
      options.unshift({ value: draft, label: draft || (field.required ? "Choose…" : "Not set") });
    } else if (!field.required && !field.has_default) options.push({ value: "", label: "Not set" });
    return <Select {...props} options={options} value={draft} onChange={onChange} />;
  }
  // The mask of a stored secret is not text to edit: an empty control keeps the secret.
  const text = {
    ...isStored && { placeholder: "Unchanged" },
    value: draft === REDACTED ? "" : draft,
    onChange: (typed: string) => onChange(typed === "" && isStored ? REDACTED : typed),
  };
  if (hasLines || draft.includes("\n")) {
    return (
      <div className={field.secret ? "input-secret" : undefined} spellcheck={false}>
        <TextArea {...props} {...text} />
      </div>
    );
  }
  const takesLines = field.type === "string" && field.format === undefined;
  return (
    <div
      className="input-line"
      onPaste={(event) => {
        // A single-line field would drop the line breaks of a certificate or a file.
        const pasted = event.clipboardData?.getData("text").replaceAll("\r\n", "\n") ?? "";
        if (!takesLines || !pasted.trim().includes("\n")) return;
        event.preventDefault();
        onChange(pasted);
      }}
    >
      <TextField
        {...props}
        type={field.secret && !isReference(draft) ? "password" : "text"}
        // Browsers ignore "off" in a password field, and would fill in the operator's saved token.
        autoComplete={field.secret ? "new-password" : "off"}
        {...text}
      />
      <span className="input-actions">
        {isStored && !field.required && (
          <button
            type="button"
            className="button quiet"
            aria-label={visible(`Clear ${label}`)}
            onClick={() => onChange("")}
          >
            Clear
          </button>
        )}
        {takesLines && field.pattern === undefined && (
          <button
            type="button"
            className="button quiet"
            aria-label={visible(`Multi-line ${label}`)}
            onClick={() => setHasLines(true)}
          >
            Multi-line
          </button>
        )}
      </span>
    </div>
  );
}
