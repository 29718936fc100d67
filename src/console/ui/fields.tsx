import { createContext, type VNode } from 'preact';
import { useContext, useId, useState } from 'preact/hooks';

/** The field that the broker's last error named. */
export const InvalidField = createContext<string | undefined>(undefined);

export interface Binding {
  readonly name?: string;
  readonly value: string;
  readonly onChange: (value: string) => void;
}

/** A form's values, and a function that connects a field to one. Name each value as the API names the field. */
export function useFields<Values extends Record<string, string>>(
  initial: Values,
): [Values, (name: keyof Values & string) => Binding] {
  const [values, setValues] = useState(initial);
  return [
    values,
    (name) => ({
      name,
      value: values[name] as string,
      onChange: (value) => setValues((old) => ({ ...old, [name]: value })),
    }),
  ];
}

export function optionalNumber(value: string): number | undefined {
  return value === '' ? undefined : Number(value);
}

interface FieldProps extends Binding {
  readonly label: string;
  readonly hint?: string | undefined;
  readonly placeholder?: string | undefined;
  readonly type?: 'text' | 'password' | 'number' | 'datetime-local';
  readonly isRequired?: boolean;
  readonly isCode?: boolean;
  /** Makes it a text area. */
  readonly rows?: number;
  /** Makes it a list of choices, each a value and its text. */
  readonly options?: readonly (readonly [string, string])[];
  readonly suggestions?: readonly string[] | undefined;
}

export function Field(props: FieldProps): VNode {
  const { label, hint, name, value, type = 'text', rows, options, suggestions } = props;
  const id = useId();
  const invalid = useContext(InvalidField);
  const shared = {
    id,
    value,
    class: props.isCode ? 'mono' : '',
    required: props.isRequired,
    'aria-invalid': invalid !== undefined && (invalid === name || invalid.startsWith(`${name}[`)),
    'aria-describedby': hint && `${id}-hint`,
    onInput: (event: Event) => props.onChange((event.currentTarget as HTMLInputElement).value),
  };
  const typed = {
    ...shared,
    placeholder: props.placeholder,
    spellcheck: false,
    autocomplete: 'off',
    autocapitalize: 'off' as const,
  };
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {options ? (
        <select {...shared}>
          {options.map(([option, text]) => (
            <option key={option} value={option}>
              {text}
            </option>
          ))}
        </select>
      ) : rows ? (
        <textarea {...typed} rows={rows} />
      ) : (
        <input
          {...typed}
          type={type as 'text'}
          min={type === 'number' ? 0 : undefined}
          step={type === 'datetime-local' ? 1 : undefined}
          list={suggestions && `${id}-list`}
        />
      )}
      {suggestions && (
        <datalist id={`${id}-list`}>
          {suggestions.map((suggestion) => (
            <option key={suggestion} value={suggestion} />
          ))}
        </datalist>
      )}
      {hint && (
        <p id={`${id}-hint`} class="hint">
          {hint}
        </p>
      )}
    </div>
  );
}
