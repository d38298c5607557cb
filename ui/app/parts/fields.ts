// SPDX-License-Identifier: AGPL-3.0-or-later

/** The state of a form whose values are the properties of one object. @module */

import { useState } from "react";

/** Returns the props that connect a control to one value. */
export type Bind<F> = <K extends keyof F>(key: K) => { value: F[K]; onChange(value: F[K]): void };

/** Returns the current values, and the function that connects controls to them. */
export function useFields<F extends object>(initial: F | (() => F)): [F, Bind<F>] {
  const [fields, setFields] = useState(initial);
  return [fields, (key) => ({
    value: fields[key],
    onChange: (value) => setFields((before) => ({ ...before, [key]: value })),
  })];
}
