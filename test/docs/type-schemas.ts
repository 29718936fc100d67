import ts from 'typescript';

/** JSON Schemas for the named types of a module, and for the types that they use. Doc comments become descriptions. */
export function schemasOf(file: string, names: readonly string[]) {
  const program = ts.createProgram([file], {
    strict: true,
    module: ts.ModuleKind.NodeNext,
    lib: ['lib.es5.d.ts'],
    types: [],
  });
  const checker = program.getTypeChecker();
  const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)));
  const schemas = {};

  const described = (schema, symbol) => {
    const text = ts.displayPartsToString(symbol.getDocumentationComment(checker)).replaceAll('\n', ' ');
    return text === '' ? schema : { ...schema, description: text };
  };

  const objectOf = (type) => {
    if (type.getStringIndexType()) return { type: 'object', additionalProperties: schemaOf(type.getStringIndexType()) };
    const properties = checker.getPropertiesOfType(type);
    return {
      type: 'object',
      required: properties.filter(({ flags }) => !(flags & ts.SymbolFlags.Optional)).map(({ name }) => name),
      properties: Object.fromEntries(
        properties.map((each) => [each.name, described(schemaOf(checker.getTypeOfSymbol(each)), each)]),
      ),
    };
  };

  const unionOf = ({ types }) => {
    const members = types.filter(({ flags }) => !(flags & ts.TypeFlags.Undefined));
    const booleans = members.filter(({ flags }) => flags & ts.TypeFlags.BooleanLiteral);
    const strings = members.filter((member) => member.isStringLiteral());
    const choices = [
      ...(booleans.length === 2 ? [{ type: 'boolean' }] : booleans.map(schemaOf)),
      ...(strings.length > 0 ? [{ type: 'string', enum: strings.map(({ value }) => value).sort() }] : []),
      ...members.filter((member) => !booleans.includes(member) && !strings.includes(member)).map(schemaOf),
    ];
    return choices.length === 1 ? choices[0] : { anyOf: choices };
  };

  const reference = (symbol) => {
    schemas[symbol.name] ??= described(objectOf(checker.getDeclaredTypeOfSymbol(symbol)), symbol);
    return { $ref: `#/components/schemas/${symbol.name}` };
  };

  function schemaOf(type) {
    if (type.isUnion()) return unionOf(type);
    if (type.flags & ts.TypeFlags.BooleanLiteral) return { const: checker.typeToString(type) === 'true' };
    if (type.isLiteral()) return { const: type.value };
    if (type.flags & ts.TypeFlags.Unknown) return {};
    if (type.flags & (ts.TypeFlags.String | ts.TypeFlags.Number | ts.TypeFlags.Null))
      return { type: checker.typeToString(type) };
    if (checker.isArrayType(type)) return { type: 'array', items: schemaOf(checker.getTypeArguments(type)[0]) };
    return exported.includes(type.symbol) ? reference(type.symbol) : objectOf(type);
  }

  for (const name of names) reference(exported.find((symbol) => symbol.name === name));
  return schemas;
}
