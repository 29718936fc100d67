/** On every response of the admin API, so that a client can tell it from another server at a mistyped address. */
export const API_HEADER = 'mmmq-admin-api';
