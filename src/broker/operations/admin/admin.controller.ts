import { Inject } from '@nestjs/common';
import { AdminEndpoint } from './admin.endpoint.js';
import { AdminServices } from './admin.services.js';

/** What every controller of the admin API injects. */
export abstract class AdminController {
  constructor(
    @Inject(AdminEndpoint) protected readonly endpoint: AdminEndpoint,
    @Inject(AdminServices) protected readonly services: AdminServices,
  ) {}
}
