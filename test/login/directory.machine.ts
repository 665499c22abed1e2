import { getOrganization, getRecord, listMembers, listMemberships } from '@decoraft/better-auth';
import { type PageRequest, qry, StateMachine } from 'decoraft';

export class MemberDirectory extends StateMachine {
  @qry members(organization: string, page: PageRequest) {
    return listMembers(organization, page);
  }

  @qry organizations(user: string) {
    return listMemberships(user, { limit: 10 }).items.map(
      (each) => getOrganization(each.organizationId)?.name,
    );
  }

  @qry fields(model: string, id: string): string[] {
    return Object.keys(getRecord<object>(model, id) ?? {});
  }
}
