// In a process that is started with `--import` of this file, each response says what Express did with its request.
import express from 'express';

function before(target, note) {
  const { handle } = target;
  target.handle = function (request, response, next) {
    note(this, request, response);
    handle.call(this, request, response, next);
  };
}

before(express.Router.prototype, (_router, _request, response) => response.setHeader('x-entered-router', 'true'));
before(express.application, (app, request, response) => {
  const areKept = Object.getPrototypeOf(request) === app.request && Object.getPrototypeOf(response) === app.response;
  response.setHeader('x-prototypes', areKept ? 'kept' : 'replaced');
});
