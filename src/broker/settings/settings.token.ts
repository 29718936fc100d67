/** The Nest token of the application's {@link BrokerSettings}. */
export const BROKER_SETTINGS = Symbol('mmmq.broker-settings');

/** The Nest token of the application's {@link OperationsSettings}. It exists only with `OperationsModule`. */
export const OPERATIONS_SETTINGS = Symbol('mmmq.operations-settings');
