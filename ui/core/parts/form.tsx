// SPDX-License-Identifier: AGPL-3.0-or-later

/** Forms and input fields with labels, hints and validation errors. @module */

import { type ReactNode, useId, useLayoutEffect, useRef, useState } from "react";
import { useKeys } from "../hooks/keys.ts";
import { visible } from "../text/safe.ts";
import { type Action, Button } from "./button.tsx";
import { shown } from "./text.tsx";

interface FieldProps<T> {
  label: string;
  value: T;
  onChange(value: T): void;
  hint?: ReactNode;
  error?: string | false | undefined;
}

interface FormProps extends Pick<Action, "needs" | "disabled" | "kind"> {
  onSubmit(): void;
  submit?: string;
  children?: ReactNode;
}

/** A form with one submit button. */
export function Form({ onSubmit, submit = "Preview", children, ...action }: FormProps) {
  const ref = useRef<HTMLFormElement>(null);
  // If the dialog opened before the form loaded, the focus is still on the close button.
  useLayoutEffect(() => {
    if (!ref.current?.closest("dialog")?.querySelector(".close:focus")) return;
    ref.current.querySelector<HTMLElement>("input,select,textarea,button")?.focus();
  }, []);
  return (
    <form
      ref={ref}
      className="stack"
      onSubmit={(event) => {
        event.preventDefault();
        onSubmit();
      }}
    >
      {children}
      <div className="row end">
        <Button submits kind="primary" label={submit} run={() => {}} {...action} />
      </div>
    </form>
  );
}

function Field({ of: { label, hint, error }, className = "", children }: {
  of: Omit<FieldProps<unknown>, "onChange">;
  className?: string;
  children(names: { id: string }): ReactNode;
}) {
  const id = useId();
  const note = error || hint;
  const names = {
    id,
    "aria-invalid": Boolean(error),
    "aria-describedby": note ? `${id}n` : undefined,
  };
  return (
    <div className={`field ${className}`}>
      <label htmlFor={id}>{shown(label)}</label>
      {children(names)}
      {note && <small id={`${id}n`} className={error ? "wrong" : "muted"}>{shown(note)}</small>}
    </div>
  );
}

/** A single-line text field. */
export function TextField(
  props: FieldProps<string> & {
    type?: string;
    placeholder?: string | undefined;
    required?: boolean;
    autoComplete?: "off" | "new-password";
    suggestions?: readonly string[] | undefined;
  },
) {
  const { value, onChange, type = "text", placeholder, required, suggestions } = props;
  const list = useId();
  return (
    <Field of={props}>
      {(names) => (
        <>
          <input
            {...names}
            {...{ type, list: suggestions && list } as object}
            value={value}
            placeholder={placeholder}
            required={required}
            autoComplete={props.autoComplete ?? "off"}
            onInput={(event) => onChange(event.currentTarget.value)}
          />
          {suggestions && (
            <datalist id={list}>
              {suggestions.map((one) => <option key={one} value={one} />)}
            </datalist>
          )}
        </>
      )}
    </Field>
  );
}

/** A browser may send the text to a spelling service, or store it to restore the tab. */
const SECRET_TEXT: object = {
  className: "secret",
  spellcheck: false,
  autoComplete: "off",
  autoCapitalize: "off",
};

/** A multi-line text field. Unlike a password field, a secret one keeps pasted line breaks. */
export function TextArea(
  props: FieldProps<string> & { rows?: number; placeholder?: string; isSecret?: boolean },
) {
  const { value, onChange, rows = 4, placeholder } = props;
  return (
    <Field of={props}>
      {(names) => (
        <textarea
          {...names}
          value={value}
          {...props.isSecret && SECRET_TEXT}
          rows={rows}
          placeholder={placeholder}
          onInput={(event) => onChange(event.currentTarget.value)}
        />
      )}
    </Field>
  );
}

/** An integer field. */
export function NumberField(props: FieldProps<number> & { min?: number; max?: number }) {
  const { value, onChange, min = 0, max } = props;
  // Keep the typed text, so that an emptied field does not show 0.
  const [typed, setTyped] = useState(String(value));
  return (
    <Field of={props}>
      {(names) => (
        <input
          {...names}
          type="number"
          required
          min={min}
          max={max}
          value={Number(typed) === value ? typed : value}
          onInput={({ currentTarget }) => {
            setTyped(currentTarget.value);
            onChange(Number(currentTarget.value));
          }}
        />
      )}
    </Field>
  );
}

/** A drop-down list. */
export function Select(
  props: FieldProps<string> & {
    options: readonly (string | { value: string; label: string })[];
    inline?: boolean;
  },
) {
  const options = props.options.map((one) =>
    typeof one === "string" ? { value: one, label: one } : one
  );
  return (
    <Field of={props} className={props.inline ? "inline" : ""}>
      {(names) => (
        <select
          {...names}
          value={props.value}
          onChange={(event) => props.onChange(event.currentTarget.value)}
        >
          {options.map(({ value, label }) => (
            <option key={value} value={value}>{visible(label)}</option>
          ))}
        </select>
      )}
    </Field>
  );
}

/** A checkbox. */
export function Checkbox(props: FieldProps<boolean>) {
  return (
    <Field of={props} className="check">
      {(names) => (
        <input
          {...names}
          type="checkbox"
          checked={props.value}
          onChange={(event) => props.onChange(event.currentTarget.checked)}
        />
      )}
    </Field>
  );
}

/** The filter of a page. `/` focuses it; Enter and Escape move the focus to the filtered list. */
export function FilterField(
  props: FieldProps<string> & {
    placeholder?: string;
    /** Joins pasted lines with commas, so that the filter matches any of them. */
    takesLists?: boolean;
  },
) {
  const ref = useRef<HTMLInputElement>(null);
  useKeys({ "/": () => ref.current?.focus() });
  return (
    <Field of={props} className="filter">
      {(names) => (
        <input
          {...names}
          ref={ref}
          type="search"
          autoComplete="off"
          value={props.value}
          placeholder={props.placeholder ?? props.label}
          onInput={(event) => props.onChange(event.currentTarget.value)}
          onPaste={(event) => {
            const lines = event.clipboardData?.getData("text").trim() ?? "";
            if (!props.takesLists || !lines.includes("\n")) return;
            event.preventDefault();
            document.execCommand("insertText", false, lines.replace(/[\s,;]+/g, ","));
          }}
          onKeyDown={(event) => {
            if (
              !["Enter", "Escape", "ArrowDown"].includes(event.key) ||
              event.currentTarget.closest("dialog")
            ) return;
            event.preventDefault();
            event.currentTarget.blur();
            ref.current?.closest(".page")?.querySelector<HTMLElement>(".main")?.focus();
          }}
        />
      )}
    </Field>
  );
}
